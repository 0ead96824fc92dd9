# Parsing of private keys and certificate signing requests.
cases:
  - note: x509/a private key converts to a JSON Web Key
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_rsa_private_key(data.key)
    data:
      key: |
        -----BEGIN EC PRIVATE KEY-----
        MHcCAQEEIBykCL0j4D0APk6Q7KtefRPDnfaKPoSlSm1eze7SdVJjoAoGCCqGSM49
        AwEHoUQDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn6/k9v6z5GnMg07JoVly5
        V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtDw==
        -----END EC PRIVATE KEY-----
    want_result:
      - x:
          kty: "EC"
          crv: "P-256"
          x: "RHvFk-fUSYbe9rjKjLblSwegRRbQ7ySn6_k9v6z5GnM"
          y: "INOyaFZcuVd57sJ0FVao9RhMwA4kLjH2bBpvGx4RbQ8"
          d: "HKQIvSPgPQA-TpDsq159E8Od9oo-hKVKbV7N7tJ1UmM"

  - note: x509/one string may contain several keys
    query: data.t.p = x
    modules:
      - |
        package t

        p := [object.keys(key) | some key in crypto.parse_private_keys(data.keys); is_object(key)]
    data:
      keys: |
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgHKQIvSPgPQA+TpDs
        q159E8Od9oo+hKVKbV7N7tJ1UmOhRANCAAREe8WT59RJht72uMqMtuVLB6BFFtDv
        JKfr+T2/rPkacyDTsmhWXLlXee7CdBVWqPUYTMAOJC4x9mwabxseEW0P
        -----END PRIVATE KEY-----
        -----BEGIN PRIVATE KEY-----
        MC4CAQAwBQYDK2VwBCIEIGhGHmzmQ+6ivrSg2Ix5XYxf2wfSgA60Bu6XYEZ/0nQ9
        -----END PRIVATE KEY-----
        -----BEGIN RSA PRIVATE KEY-----
        MIICWwIBAAKBgQDL2NygNEEKJnNXBAykVCZ8M70Tb4bmZNIs5wDd2+ddKzQMre0X
        gj8KyOVb4Yszh5k6H+pWZVhNfrtH2f6N2zJCGXAxsctsymOdhfmK9jSBqJpHiuE2
        1UhHWLWN2JKKXuvUp9TUZZf/sivydq3d9QqqZOf+TGXnChrRNdk+z8wzZwIDAQAB
        AoGAY1vo7g2KRjBHt/o5Tz/VImT1nCuYTWSHLWvLeFhfhYIxdJyyG+tYXyFc6lQd
        TZiijzpPNp1fVSaYkoUnFm3pKIAO7c61kNvdiopZBpgxgROo1P/jPcaUFFDBT+vK
        gG4xPzg2VPMlmglN+ZpmqsOBhhv1yDwLLfG7Q5hfsBWW6sECQQDpUOsL+Z1H53Px
        +CYPYzY3e51WUl7yJqt5RJwQl7I8l2w0udSGuEAcuTpHDYlH0eLjida85Tdv1tjW
        DBx3oyINAkEA36p7C9vxmx3uJaPIZNyBD/l5eWmc47GEf0q6aVSyHClYaO5mcDIn
        tfPyRMf5jkkNBeuuPuLj0I8RKA++ORLyQwJAO4j1YUnhk16BHIZYl+aWCBRX8pX0
        OlAZw0j5ldZPmdx9tPqSO4o6edneABF5LUVmYu9iRzMqMTSeggf3H6QV5QJAK+qJ
        Zna1JcPmsrVJ76PsI3rUgyZdi8ebQHMnzu62Whk0JsZIjtcKPQu9EgxBz9JAIF16
        RRa/rH+q2rbcntA9iQJABn4e+j7OuTc1nUrBKEaM30IEqDoOT5pJfwXjy8Fuslbx
        zdZAdVD+u9yjqj9KmhiUc3JQVvloz1ikyZpiyXJRjg==
        -----END RSA PRIVATE KEY-----
        -----BEGIN PUBLIC KEY-----
        MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7Q=
        -----END PUBLIC KEY-----
    want_result:
      - x: [["Curve", "D", "X", "Y"], ["D", "E", "N", "Precomputed", "Primes"]]

  - note: x509/a key and its certificate are a pair
    query: data.t.p = x
    modules:
      - |
        package t

        p := count(crypto.x509.parse_keypair(data.cert, data.key).Certificate)
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIIBdDCCARugAwIBAgIUHY9BA8VLmBH/74dcmmj+uHib30swCgYIKoZIzj0EAwIw
        DzENMAsGA1UEAwwEcDI1NjAgFw0yNjEyMjIwMDUxMTZaGA8yMTI2MTEyODAwNTEx
        NlowDzENMAsGA1UEAwwEcDI1NjBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABER7
        xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhM
        wA4kLjH2bBpvGx4RbQ+jUzBRMB0GA1UdDgQWBBRbQ/L/4inHG9woBVc2CS1FcyJ4
        WTAfBgNVHSMEGDAWgBRbQ/L/4inHG9woBVc2CS1FcyJ4WTAPBgNVHRMBAf8EBTAD
        AQH/MAoGCCqGSM49BAMCA0cAMEQCIDPf1hubbmzsVvhVEmA7+mGn+mVOut71Plwx
        4M5CkABcAiBUs2f9gPavsbDsHzmcGYIYHTlcwmgqJ2j0AjdomD3t/g==
        -----END CERTIFICATE-----
      key: |
        -----BEGIN PRIVATE KEY-----
        MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgHKQIvSPgPQA+TpDs
        q159E8Od9oo+hKVKbV7N7tJ1UmOhRANCAAREe8WT59RJht72uMqMtuVLB6BFFtDv
        JKfr+T2/rPkacyDTsmhWXLlXee7CdBVWqPUYTMAOJC4x9mwabxseEW0P
        -----END PRIVATE KEY-----
    want_result:
      - x: 1

  - note: x509/a key of another certificate is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_keypair(data.cert, data.key)
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIIBdDCCARugAwIBAgIUHY9BA8VLmBH/74dcmmj+uHib30swCgYIKoZIzj0EAwIw
        DzENMAsGA1UEAwwEcDI1NjAgFw0yNjEyMjIwMDUxMTZaGA8yMTI2MTEyODAwNTEx
        NlowDzENMAsGA1UEAwwEcDI1NjBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABER7
        xZPn1EmG3va4yoy25UsHoEUW0O8kp+v5Pb+s+RpzINOyaFZcuVd57sJ0FVao9RhM
        wA4kLjH2bBpvGx4RbQ+jUzBRMB0GA1UdDgQWBBRbQ/L/4inHG9woBVc2CS1FcyJ4
        WTAfBgNVHSMEGDAWgBRbQ/L/4inHG9woBVc2CS1FcyJ4WTAPBgNVHRMBAf8EBTAD
        AQH/MAoGCCqGSM49BAMCA0cAMEQCIDPf1hubbmzsVvhVEmA7+mGn+mVOut71Plwx
        4M5CkABcAiBUs2f9gPavsbDsHzmcGYIYHTlcwmgqJ2j0AjdomD3t/g==
        -----END CERTIFICATE-----
      key: |
        -----BEGIN EC PRIVATE KEY-----
        MIGkAgEBBDDDVh0w3iNrzJxVBIx+YRHnIo8cE9yfApdfdjQcQxTO88sI5FTis7NX
        rpAwbtCtIG+gBwYFK4EEACKhZANiAARH8EEJOn1iGyCiND2VYewE0ZyoiGDuRLUf
        kfzcz/BgpNAw8tbCZ+/LAlqGipNed5niTs+9jd4KtXCCQh2BJl7Q5aN9IyFUKtV0
        jzwUmkuxX82RZHfWQt8i0rq+O4VJFYU=
        -----END EC PRIVATE KEY-----
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.x509.parse_keypair: tls: private key does not match public key"

  - note: x509/a signing request has a subject
    query: data.t.p = x
    modules:
      - |
        package t

        request := crypto.x509.parse_certificate_request(data.request)

        p := [request.Subject.CommonName, request.DNSNames, request.URIs[0].Host]
    data:
      request: |
        -----BEGIN CERTIFICATE REQUEST-----
        MIIB+DCCAWECAQAwLjELMAkGA1UEBhMCREUxETAPBgNVBAoMCEV4IGFtcGxlMQww
        CgYDVQQDDANhLmIwgZ8wDQYJKoZIhvcNAQEBBQADgY0AMIGJAoGBAMvY3KA0QQom
        c1cEDKRUJnwzvRNvhuZk0iznAN3b510rNAyt7ReCPwrI5VvhizOHmTof6lZlWE1+
        u0fZ/o3bMkIZcDGxy2zKY52F+Yr2NIGomkeK4TbVSEdYtY3Ykope69Sn1NRll/+y
        K/J2rd31Cqpk5/5MZecKGtE12T7PzDNnAgMBAAGggYkwEgYJKoZIhvcNAQkCMQUM
        A2hleTAWBgkqhkiG9w0BCQcxCQwHc2VjcmV0MTBbBgkqhkiG9w0BCQ4xTjBMMC8G
        A1UdEQQoMCaCA2EuYoEFeEB5LnqHBAECAwSGEmh0dHA6Ly91OnBAaC5pL2o/azAO
        BgNVHQ8BAf8EBAMCB4AwCQYDVR0TBAIwADANBgkqhkiG9w0BAQsFAAOBgQBvVEvM
        65hn5xqaChWCkfupx4fvoTZpu7yEGEaa4WYIgSHKzj6INb9QBtV9Dh2GuJ8i5JRr
        Ve0+D2ja8lJesmYv6OwKWBrJKwpEwfTjGrxewxpa0M8et3ITdoS2VWdQV3RcMaVP
        f3nFtfWTiZeoY4/2H7gYLLiiCxcrbvo0nsKibg==
        -----END CERTIFICATE REQUEST-----
    want_result:
      - x: ["a.b", ["a.b"], "h.i"]

  - note: x509/a private scalar that is too long for its curve is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.parse_private_keys(data.key)
    data:
      key: |
        -----BEGIN EC PRIVATE KEY-----
        MDICAQEEIQEAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAKAKBggqhkjO
        PQMBBw==
        -----END EC PRIVATE KEY-----
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.parse_private_keys: x509: invalid elliptic curve private key value"

  - note: x509/a private scalar must not be zero or the curve order
    query: data.t.p = x
    modules:
      - |
        package t

        p := [name | some name, key in data.keys; not crypto.parse_private_keys(key)]
    data:
      keys:
        order: |
          -----BEGIN EC PRIVATE KEY-----
          MDECAQEEIP////8AAAAA//////////+85vqtpxeehPO5ysL8YyVRoAoGCCqGSM49
          AwEH
          -----END EC PRIVATE KEY-----
        zero: |
          -----BEGIN EC PRIVATE KEY-----
          MDECAQEEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAoAoGCCqGSM49
          AwEH
          -----END EC PRIVATE KEY-----
    want_result:
      - x: ["order", "zero"]

  - note: x509/a private key that is too long is an error
    query: data.t.p = x
    modules:
      - |
        package t

        key := sprintf("-----BEGIN PRIVATE KEY-----\n%090000d\n-----END PRIVATE KEY-----\n", [0])

        p := crypto.parse_private_keys(key)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.parse_private_keys: x509: the private key is longer than 65536 bytes"
  - note: x509/a request's subject may have non-string attributes
    query: data.t.p = x
    modules:
      - |
        package t

        subject := crypto.x509.parse_certificate_request(data.request).Subject

        p := [subject.CommonName, subject.Organization, subject.Names[1].Value]
    data:
      request: MIHpMIGQAgEAMC4xCzAJBgNVBAYTAkRFMREwDwYDVQQKgAhFeCBhbXBsZTEMMAoGA1UEAwwDYS5iMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6AAMAoGCCqGSM49BAMCA0gAMEUCIQDlzyPFZukNKCtsdzWqAO5QD/mRZvYGOBbQC5zpp6J5VgIgQS2S0GDncKKfLDjJzZKqMY4qJtx8fKIJWoinyJzuSNU=
    want_result:
      - x: [a.b, null, null]
