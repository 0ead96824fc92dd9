# Verification of certificate chains. The trusted root comes first.
cases:
  - note: x509/every link of a chain must verify
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: crypto.x509.parse_and_verify_certificates_with_options(chain, {"CurrentTime": 1700000000000000000})[0] | some k, chain in data.chains}
    data:
      chains:
        whole: |
          -----BEGIN CERTIFICATE-----
          MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
          EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
          6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
          VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
          96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
          42cmNw==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
          MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
          KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
          IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
          EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
          LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
          -----END CERTIFICATE-----
        reversed: |
          -----BEGIN CERTIFICATE-----
          MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
          EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
          LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
          MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
          KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
          IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
          EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
          6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
          VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
          96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
          42cmNw==
          -----END CERTIFICATE-----
        without the one between: |
          -----BEGIN CERTIFICATE-----
          MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
          EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
          6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
          VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
          96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
          42cmNw==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
          EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
          LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
          -----END CERTIFICATE-----
        another root: |
          -----BEGIN CERTIFICATE-----
          MIIBXTCB5aADAgECAgEFMAoGCCqGSM49BAMCMBAxDjAMBgNVBAMMBW90aGVyMB4X
          DTIwMDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowEDEOMAwGA1UEAwwFb3RoZXIw
          djAQBgcqhkjOPQIBBgUrgQQAIgNiAARH8EEJOn1iGyCiND2VYewE0ZyoiGDuRLUf
          kfzcz/BgpNAw8tbCZ+/LAlqGipNed5niTs+9jd4KtXCCQh2BJl7Q5aN9IyFUKtV0
          jzwUmkuxX82RZHfWQt8i0rq+O4VJFYWjEzARMA8GA1UdEwEB/wQFMAMBAf8wCgYI
          KoZIzj0EAwIDZwAwZAIwTGL+FNrefhaMRqAqEkCEasTmZj3NsdwBOlxQlpDOLQxH
          PTfHhsdceXxIKyY7GY4vAjAuT6Vnt7MH49VnUQoHIAzBvSuLidKZ5Xz+qSLGnTxH
          D4J1q/xLBDlzN9L4kyjMQVs=
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
          MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
          KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
          IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
          EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
          LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
          -----END CERTIFICATE-----
        another name: |
          -----BEGIN CERTIFICATE-----
          MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
          EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
          6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
          VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
          96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
          42cmNw==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
          MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
          KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
          IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBFjCByaADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGDAWMBQGA1Ud
          EQQNMAuCCXNob3AudGVzdDAFBgMrZXADQQDFROyD5PqIgrIzSr+TOdKJkUZoWl+w
          XtltPAevz2yl7HdBKX8FeZU6rULLLBNLNPWqlIab9ORtJtMUlk/6ycgI
          -----END CERTIFICATE-----
        over: |
          -----BEGIN CERTIFICATE-----
          MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
          EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
          6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
          VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
          96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
          42cmNw==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
          MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
          KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
          IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTIxMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
          EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQB9RM/00HkmUNpHZZv8gxp86pay
          JeXDXCEtHyk1z0QhX5S5v6P8kJw6v2zUm2JDqfGuLPn/sXgD9ldTLhtq7rgB
          -----END CERTIFICATE-----
        no authority between: |
          -----BEGIN CERTIFICATE-----
          MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
          MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
          EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
          6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
          VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
          96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
          42cmNw==
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIHvMIGXoAMCAQICAQUwCgYIKoZIzj0EAwIwDzENMAsGA1UEAwwEcm9vdDAeFw0y
          MDAxMDEwMDAwMDBaFw00MDAxMDEwMDAwMDBaMBIxEDAOBgNVBAMMB2JldHdlZW4w
          KjAFBgMrZXADIQA/hLWRg3jfV2eNMNmcSt9SSMlQAXa0TzORnvVx94y/tKMQMA4w
          DAYDVR0TAQH/BAIwADAKBggqhkjOPQQDAgNHADBEAiAG/g3XHagndDi/nWcXjnQo
          MVRs890rZFT/vkvMg7pwSgIgbJqdZ7/w2M5R7nDuDKuT4mIqlDPqJLS7NiUAugUL
          588=
          -----END CERTIFICATE-----
          -----BEGIN CERTIFICATE-----
          MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
          MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
          ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
          Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
          EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
          LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
          -----END CERTIFICATE-----
    want_result:
      - x:
          whole: true
          reversed: false
          "without the one between": false
          "another root": false
          "another name": false
          over: false
          "no authority between": false

  - note: x509/the result starts with the leaf certificate
    query: data.t.p = x
    modules:
      - |
        package t

        p := [c.Subject.CommonName | some c in crypto.x509.parse_and_verify_certificates_with_options(data.chain, {"CurrentTime": 1700000000000000000})[1]]
    data:
      chain: |
        -----BEGIN CERTIFICATE-----
        MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
        EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
        6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
        VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
        96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
        42cmNw==
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
        MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
        MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
        KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
        IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
        MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
        ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
        Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
        EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
        LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
        -----END CERTIFICATE-----
    want_result:
      - x: ["leaf", "between", "root"]

  - note: x509/the DNS name must match
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: crypto.x509.parse_and_verify_certificates_with_options(data.chain, object.union(options, {"CurrentTime": 1700000000000000000}))[0] |
        	some k, options in {"its own": {"DNSName": "shop.example"}, "any": {}, "another": {"DNSName": "example"}}
        }
    data:
      chain: |
        -----BEGIN CERTIFICATE-----
        MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
        EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
        6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
        VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
        96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
        42cmNw==
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
        MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
        MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
        KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
        IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBGTCBzKADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
        MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
        ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
        Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jGzAZMBcGA1Ud
        EQQQMA6CDHNob3AuZXhhbXBsZTAFBgMrZXADQQCEdtpVedurldnlkyl54zl592gV
        LTOUOsoWLI/UOQawHFgzGv9BOZRzAFiRc7hKX1z8OZGiksjqXIkvTUu8S94K
        -----END CERTIFICATE-----
    want_result:
      - x:
          "its own": true
          any: true
          another: false

  - note: x509/the key usage must match
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: crypto.x509.parse_and_verify_certificates_with_options(data.chain, object.union(options, {"CurrentTime": 1700000000000000000}))[0] |
        	some k, options in {
        		"server": {"KeyUsages": ["KeyUsageServerAuth"]},
        		"client": {"KeyUsages": ["KeyUsageClientAuth"]},
        		"either": {"KeyUsages": {"KeyUsageClientAuth", "KeyUsageServerAuth"}},
        	}
        }
    data:
      chain: |
        -----BEGIN CERTIFICATE-----
        MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
        EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
        6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
        VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
        96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
        42cmNw==
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBDjCBtaADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjASMRAwDgYDVQQDDAdiZXR3ZWVu
        MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7SjLjAs
        MBIGA1UdEwEB/wQIMAYBAf8CAQAwFgYDVR0eBA8wDaALMAmCB2V4YW1wbGUwCgYI
        KoZIzj0EAwIDSAAwRQIgbozAJkcj/lEQDtOL61ccGk5EEDX16pDaj+N67FBQzqgC
        IQCNq6Oa8eFEdqulTnCe960Nv+bDYESTHE69w+nDZtYmpg==
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBLjCB4aADAgECAgEFMAUGAytlcDASMRAwDgYDVQQDDAdiZXR3ZWVuMB4XDTIw
        MDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDzENMAsGA1UEAwwEbGVhZjBZMBMG
        ByqGSM49AgEGCCqGSM49AwEHA0IABER7xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5
        Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ+jMDAuMBcGA1Ud
        EQQQMA6CDHNob3AuZXhhbXBsZTATBgNVHSUEDDAKBggrBgEFBQcDAjAFBgMrZXAD
        QQAEP0djo2x7jmurxVbRQoQjHZOyc0vjh7r2kX8HAAXpbMDr3jX232spao87yWmX
        THo/qT4dbmN0sfFCBy2Gx9cA
        -----END CERTIFICATE-----
    want_result:
      - x:
          server: false
          client: true
          either: true

  - note: x509/a malformed certificate is not valid
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_and_verify_certificates("?")
    want_result:
      - x: [false, []]

  - note: x509/an unknown option is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_and_verify_certificates_with_options(data.chain, {"Host": "x"})
    data:
      chain: |
        -----BEGIN CERTIFICATE-----
        MIIBIDCBxqADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHJvb3QwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAPMQ0wCwYDVQQDDARyb290MFkw
        EwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn
        6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6MTMBEwDwYD
        VR0TAQH/BAUwAwEB/zAKBggqhkjOPQQDAgNJADBGAiEAmm5OjkkkTq2MSqQNUW+V
        96mabxsgPMtP51PLW5sTZ3ICIQCs6oeWikEQruEiyvwhyetWJc96IsPhDcfKZXAt
        42cmNw==
        -----END CERTIFICATE-----
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "invalid key option"

  - note: x509/alternative spellings do not evade name constraints
    query: data.t.p = x
    modules:
      - |
        package t

        p := {name |
        	some name, leaf in data.leaves
        	chain := concat("", [data.root, leaf])
        	crypto.x509.parse_and_verify_certificates_with_options(chain, {"CurrentTime": 1700000000000000000})[0]
        }
    data:
      root: |
        -----BEGIN CERTIFICATE-----
        MIIBKTCB3KADAgECAgEFMAUGAytlcDAMMQowCAYDVQQDDAFyMB4XDTYwMDEwMTAw
        MDAwMFoXDTQwMDEwMTAwMDAwMFowDDEKMAgGA1UEAwwBcjAqMAUGAytlcAMhAIqI
        4910CfGV/VLbLTy6XXLKZwm/HZQSG/N0iAG0D29co2MwYTAPBgNVHRMBAf8EBTAD
        AQH/ME4GA1UdHgEB/wREMEKhQDANgQtleGFtcGxlLmNvbTARgQ9hLmJAZXhhbXBs
        ZS5vcmcwDYILZXhhbXBsZS5jb20wDYYLZXhhbXBsZS5jb20wBQYDK2VwA0EAwnOK
        KWEaqGFeHrafWFZNs1WFF9WMmv6s+tmT6nX/3XtFqWjKPzuEtkQJH1VKP+Qwwwf3
        aTnPm463dyVGmHADAg==
        -----END CERTIFICATE-----
      leaves:
        escaped mail: |
          -----BEGIN CERTIFICATE-----
          MIHlMIGYoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjHzAdMBsGA1UdEQQUMBKBEGFc
          LmJAZXhhbXBsZS5vcmcwBQYDK2VwA0EAvHVOop4gkMOcnl5Z34WsxNR5D3K4SpvB
          Y+1rN6gKSm3GABzfHPLJd0+0Alw8kRVz0vRQx77eBxznzbg4R8UXAw==
          -----END CERTIFICATE-----
        excluded mail: |
          -----BEGIN CERTIFICATE-----
          MIHiMIGVoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjHDAaMBgGA1UdEQQRMA+BDWFA
          ZXhhbXBsZS5jb20wBQYDK2VwA0EAyZvQW32xpaJZqDUeE+m4KK9rpHoLqkjOCNgo
          yDfCKt0r1fiRIpuDQs8x+Ep8BEcd5d4G388KDy64lxfKFrOeBw==
          -----END CERTIFICATE-----
        host with a dot behind: |
          -----BEGIN CERTIFICATE-----
          MIHjMIGWoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjHTAbMBkGA1UdEQQSMBCCDmEu
          ZXhhbXBsZS5jb20uMAUGAytlcANBAA7QzjoyVODkv/GiTj3Gu7MZBgTyvEydXFpb
          ljyEV7WMoQnYdDSqIhJNiSEeSxOB+mrZo+DxPffnBSLCNe945wc=
          -----END CERTIFICATE-----
        mail with a dot behind: |
          -----BEGIN CERTIFICATE-----
          MIHjMIGWoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjHTAbMBkGA1UdEQQSMBCBDmFA
          ZXhhbXBsZS5jb20uMAUGAytlcANBAKTeEpOYNPpCfHU5ulZc/RSE+oJ1s3uQ6nWh
          RUNe6pnQqFUE1Ui7brQKH4EoV9sSTDuHmISa4sqiH2eAiCPK3AU=
          -----END CERTIFICATE-----
        plain host: |
          -----BEGIN CERTIFICATE-----
          MIHiMIGVoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjHDAaMBgGA1UdEQQRMA+CDWEu
          ZXhhbXBsZS5vcmcwBQYDK2VwA0EAtmm0E64ZpzATXynwsnmAkKQm0P2lC9/tmli5
          ddWC1f3LU7+GhR9R+GhDcJuVeZohRpEe3mnQkRUWokc/ON5BCA==
          -----END CERTIFICATE-----
        plain mail: |
          -----BEGIN CERTIFICATE-----
          MIHiMIGVoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjHDAaMBgGA1UdEQQRMA+BDWFA
          ZXhhbXBsZS5vcmcwBQYDK2VwA0EAkH8U0BuWYRSWzHecCg6C8yWZL/09KkWVqdG6
          ZBJP7a+FBZ8r3WHYNPI93HgPuM6zjdkUA4t9hQeIEcy5eoEKCg==
          -----END CERTIFICATE-----
        quoted mail: |
          -----BEGIN CERTIFICATE-----
          MIHmMIGZoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjIDAeMBwGA1UdEQQVMBOBESJh
          QGIiQGV4YW1wbGUuY29tMAUGAytlcANBAPtotc2ZFwgXN/1DChYnAWoJdzalgAV9
          GeovYOYOHJNwqKn4x02/dZsYtSn0s6C4VSA7fWZJ2zYwla/GcsXQtgM=
          -----END CERTIFICATE-----
        uri with a dot behind: |
          -----BEGIN CERTIFICATE-----
          MIHsMIGfoAMCAQICAQUwBQYDK2VwMAwxCjAIBgNVBAMMAXIwHhcNNjAwMTAxMDAw
          MDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMCowBQYDK2VwAyEAgTl3
          Dqh9F19Wo1Rmw0x+zMuNipG07jeiXfYPW4/Js5SjJjAkMCIGA1UdEQQbMBmGF2h0
          dHA6Ly9leGFtcGxlLmNvbS46ODAvMAUGAytlcANBABJrKh81fQyvpwLPsY2iy/bZ
          XZHS+ePx9VofVxNTAgf2H0SRteOyY7nXtd/Wd9L3kZiq/xlsiBiMGxbxfTDlWQI=
          -----END CERTIFICATE-----
    want_result:
      - x: ["plain host", "plain mail"]

  - note: x509/a CA key with exponent 1 is rejected
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_and_verify_certificates_with_options(data.chain, {"CurrentTime": 1700000000000000000})[0]
    data:
      chain: |
        -----BEGIN CERTIFICATE-----
        MIIBnzCCAQigAwIBAgIBBTANBgkqhkiG9w0BAQsFADAMMQowCAYDVQQDDAFyMB4X
        DTIwMDEwMTAwMDAwMFoXDTQwMDEwMTAwMDAwMFowDDEKMAgGA1UEAwwBcjCBnTAN
        BgkqhkiG9w0BAQEFAAOBiwAwgYcCgYEA5zWW1VmK3bb37mb8nji/KD3tcO8KIzOh
        +TI8ihtVSvFlxN9nZpsx1PNCiw4yLUEZYj2J5EDFkzOxQPt/VWk6h/qwthnpjfK/
        6lSPGU1ZUlbUVx9Odwi91FZRt8WK8+7qFY7nH6La+vP2Vy1+CWLs9mFgRmfyPEax
        g1A3+uuoj20CAQGjEzARMA8GA1UdEwEB/wQFMAMBAf8wDQYJKoZIhvcNAQELBQAD
        gYEAAAH/////////////////////////////////////////////////////////
        /////////////////////////////////////////wAwMTANBglghkgBZQMEAgEF
        AAQg0Z9kIT1ZqCsu3S3fOusBxhCMFevJEzDxlk7HcyNYfO0=
        -----END CERTIFICATE-----
        -----BEGIN CERTIFICATE-----
        MIIBiTCB86ADAgECAgEFMA0GCSqGSIb3DQEBCwUAMAwxCjAIBgNVBAMMAXIwHhcN
        MjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAMMQowCAYDVQQDDAFsMIGdMA0G
        CSqGSIb3DQEBAQUAA4GLADCBhwKBgQDnNZbVWYrdtvfuZvyeOL8oPe1w7wojM6H5
        MjyKG1VK8WXE32dmmzHU80KLDjItQRliPYnkQMWTM7FA+39VaTqH+rC2GemN8r/q
        VI8ZTVlSVtRXH053CL3UVlG3xYrz7uoVjucfotr68/ZXLX4JYuz2YWBGZ/I8RrGD
        UDf666iPbQIBATANBgkqhkiG9w0BAQsFAAOBgQAAAf//////////////////////
        ////////////////////////////////////////////////////////////////
        ////////////ADAxMA0GCWCGSAFlAwQCAQUABCDx7bYEQ684sxiCGdDDs5NScuKF
        7nUyqmIXQqxKMg4jvQ==
        -----END CERTIFICATE-----
    want_result:
      - x: false
