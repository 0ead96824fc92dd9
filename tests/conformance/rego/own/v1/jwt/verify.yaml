# JWT signature verification with each algorithm and key type.
cases:
  - note: jwt/each algorithm requires its own key type
    query: data.t.p = x
    modules:
      - |
        package t

        p := {alg: [found | some name, key in data.keys; verified(alg, token, key); found := name] |
        	some alg, token in data.tokens
        }

        verified("RS256", token, key) if io.jwt.verify_rs256(token, key)

        verified("PS256", token, key) if io.jwt.verify_ps256(token, key)

        verified("ES256", token, key) if io.jwt.verify_es256(token, key)

        verified("EdDSA", token, key) if io.jwt.verify_eddsa(token, key)
    data:
      tokens:
        RS256: "eyJhbGciOiAiUlMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.Sjn7W7z2vf-aseowdNMsJDebx-Z5y8_g\
          TUPxBwG4x0Di7JpaJFAP-vT864llWTKHZMa2U3bx4IO3I2rZHplAaDjTMToE0z4GIR-qzNJxbx24tcfUbTi9NDWwS4\
          Cees4O-yUdNtXmpsETIAcV2uhPkNzC8C8VlLm7FPWC_xRTQcQ"
        PS256: "eyJhbGciOiAiUFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.v4RsFDzXBoGnC-vnZ3hRBouaSphKcKtl\
          FlOxlOfVAcPXuFtCtU9JUrDxT3eMgkn3bylh7IBYFWRY5yoYgqK1Yc5SLvnhyPNMnDr8vLT8o5xq1nzLNUB-GofyyW\
          QHUZ1FX7x0-IPbFMj-2LlVgmsCnmvXlDc73tBWta52_BZGoRA"
        ES256: "eyJhbGciOiAiRVMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.jfB2bXeT_Lfuvx7VUWNiYvj6t5JHJnYM\
          k8dLBFvK5PTlHkzF2DPDTTEBNtoZrXDLQTzMhIeqON3Fh9Y6k3uCYw"
        EdDSA: "eyJhbGciOiAiRWREU0EiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.iYrQqchdmEbq32B9rgT8t-DcofRtl9Vf\
          0CZR4s46TN5ZTpJiT0PAZ4JFvft9-PrQrmjaQakOHim0K_4uzpnMAw"
      keys:
        rsa: |
          -----BEGIN PUBLIC KEY-----
          MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDL2NygNEEKJnNXBAykVCZ8M70T
          b4bmZNIs5wDd2+ddKzQMre0Xgj8KyOVb4Yszh5k6H+pWZVhNfrtH2f6N2zJCGXAx
          sctsymOdhfmK9jSBqJpHiuE21UhHWLWN2JKKXuvUp9TUZZf/sivydq3d9QqqZOf+
          TGXnChrRNdk+z8wzZwIDAQAB
          -----END PUBLIC KEY-----
        ec: |
          -----BEGIN PUBLIC KEY-----
          MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ
          7ySn6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtDw==
          -----END PUBLIC KEY-----
        ed: |
          -----BEGIN PUBLIC KEY-----
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7Q=
          -----END PUBLIC KEY-----
    want_result:
      - x:
          RS256: ["rsa"]
          PS256: ["rsa"]
          ES256: ["ec"]
          EdDSA: ["ed"]

  - note: jwt/the header selects the algorithm
    query: data.t.p = x
    modules:
      - |
        package t

        p := {alg: [found | some name, key in data.keys; io.jwt.decode_verify(token, {"cert": key})[0]; found := name] |
        	some alg, token in data.tokens
        }
    data:
      tokens:
        RS256: "eyJhbGciOiAiUlMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.Sjn7W7z2vf-aseowdNMsJDebx-Z5y8_g\
          TUPxBwG4x0Di7JpaJFAP-vT864llWTKHZMa2U3bx4IO3I2rZHplAaDjTMToE0z4GIR-qzNJxbx24tcfUbTi9NDWwS4\
          Cees4O-yUdNtXmpsETIAcV2uhPkNzC8C8VlLm7FPWC_xRTQcQ"
        PS256: "eyJhbGciOiAiUFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.v4RsFDzXBoGnC-vnZ3hRBouaSphKcKtl\
          FlOxlOfVAcPXuFtCtU9JUrDxT3eMgkn3bylh7IBYFWRY5yoYgqK1Yc5SLvnhyPNMnDr8vLT8o5xq1nzLNUB-GofyyW\
          QHUZ1FX7x0-IPbFMj-2LlVgmsCnmvXlDc73tBWta52_BZGoRA"
        ES256: "eyJhbGciOiAiRVMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.jfB2bXeT_Lfuvx7VUWNiYvj6t5JHJnYM\
          k8dLBFvK5PTlHkzF2DPDTTEBNtoZrXDLQTzMhIeqON3Fh9Y6k3uCYw"
        EdDSA: "eyJhbGciOiAiRWREU0EiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.iYrQqchdmEbq32B9rgT8t-DcofRtl9Vf\
          0CZR4s46TN5ZTpJiT0PAZ4JFvft9-PrQrmjaQakOHim0K_4uzpnMAw"
      keys:
        rsa: |
          -----BEGIN PUBLIC KEY-----
          MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDL2NygNEEKJnNXBAykVCZ8M70T
          b4bmZNIs5wDd2+ddKzQMre0Xgj8KyOVb4Yszh5k6H+pWZVhNfrtH2f6N2zJCGXAx
          sctsymOdhfmK9jSBqJpHiuE21UhHWLWN2JKKXuvUp9TUZZf/sivydq3d9QqqZOf+
          TGXnChrRNdk+z8wzZwIDAQAB
          -----END PUBLIC KEY-----
        ec: |
          -----BEGIN PUBLIC KEY-----
          MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ
          7ySn6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtDw==
          -----END PUBLIC KEY-----
        ed: |
          -----BEGIN PUBLIC KEY-----
          MCowBQYDK2VwAyEAP4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7Q=
          -----END PUBLIC KEY-----
    want_result:
      - x:
          RS256: ["rsa"]
          PS256: ["rsa"]
          ES256: ["ec"]
          EdDSA: ["ed"]

  # Algorithm confusion: an attacker signs with the public key as an HMAC secret and
  # relies on the verifier trusting the header.
  - note: jwt/a public key is not accepted as an HMAC secret
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: io.jwt.decode_verify(token, {"cert": data.key}) | some k, token in data.tokens}
    data:
      tokens:
        public key: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.KWrMvAMpneXMSmdJmve4_9E8GayHRekh\
          d5aX-R1qEcM"
        nothing: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.RwxjJTpoG4lJhx-W-_brXpUMMU0tram4\
          iv-cPcIKHMc"
      key: |
        -----BEGIN PUBLIC KEY-----
        MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDL2NygNEEKJnNXBAykVCZ8M70T
        b4bmZNIs5wDd2+ddKzQMre0Xgj8KyOVb4Yszh5k6H+pWZVhNfrtH2f6N2zJCGXAx
        sctsymOdhfmK9jSBqJpHiuE21UhHWLWN2JKKXuvUp9TUZZf/sivydq3d9QqqZOf+
        TGXnChrRNdk+z8wzZwIDAQAB
        -----END PUBLIC KEY-----
    want_result:
      - x:
          "public key": [false, {}, {}]
          nothing: [false, {}, {}]

  - note: jwt/an unsigned token never verifies
    query: data.t.p = x
    modules:
      - |
        package t

        p := [io.jwt.decode_verify(data.token, c)[0] | some c in [{"secret": "x"}, {"cert": data.key}]]
    data:
      token: "eyJhbGciOiAibm9uZSIsICJ0eXAiOiAiSldUIn0.eyJzdWIiOiAieCJ9."
      key: |
        -----BEGIN PUBLIC KEY-----
        MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDL2NygNEEKJnNXBAykVCZ8M70T
        b4bmZNIs5wDd2+ddKzQMre0Xgj8KyOVb4Yszh5k6H+pWZVhNfrtH2f6N2zJCGXAx
        sctsymOdhfmK9jSBqJpHiuE21UhHWLWN2JKKXuvUp9TUZZf/sivydq3d9QqqZOf+
        TGXnChrRNdk+z8wzZwIDAQAB
        -----END PUBLIC KEY-----
    want_result:
      - x: [false, false]

  - note: jwt/only the key named by kid is tried
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: io.jwt.verify_rs256(data.token, json.marshal({"keys": keys})) | some k, keys in data.sets}
    data:
      token: "eyJhbGciOiAiUlMyNTYiLCAidHlwIjogIkpXVCIsICJraWQiOiAibWluZSJ9.eyJzdWIiOiAieCJ9.vI71g4gGAFx03C\
        Oq9cYpNu6y_mhATD-Yr8JBW_zu3vci5Mxl7FRrCdwbmmepLfO3y2XKaM8Fx8DgYtqJBYi5vM4upK9-yxqbz-BzMlzw0N\
        qKrR-lJUsuk1tcQgR21_atpDmfAd82_1UNj1NRfXNMPwDNGJne7b9kycChkyrS5HI"
      sets:
        both:
          - kty: RSA
            n: "t3GDc_ztlhF6tU_wrIgDif8eILah_nVsdX44kvwp0_y8Km9UdaJxix0HSfpW72mvYI1EHTVteOjKZOqcYi3l_5\
              U2KLyNgK1-h6Y4NX3_zHX46e6V50KkjBjr2EfZeV5w5bCW-0lW5xRWGMuTJMfDjzcf5vsNz7qcwTLE_81lIoz5\
              jhW7FaPA9o7mVwUxva_5aB5-zZuWLX6U_cLndHj6_Ga9mPKpnLFA25NWB7vkd1IHaWAustHhteeRlT9xtILQ6S\
              3zZm7M8kS6yiXiR3nL8m_lvDql3tbPWpUdbiKfJ1iVdP3sq9Qcd_0pHHCesBmjj721WxfB2UmO6_ugfbhbxw"
            e: AQAB
            kid: other
          - kty: RSA
            n: "y9jcoDRBCiZzVwQMpFQmfDO9E2-G5mTSLOcA3dvnXSs0DK3tF4I_CsjlW-GLM4eZOh_qVmVYTX67R9n-jdsyQh\
              lwMbHLbMpjnYX5ivY0gaiaR4rhNtVIR1i1jdiSil7r1KfU1GWX_7Ir8nat3fUKqmTn_kxl5woa0TXZPs_MM2c"
            e: AQAB
            kid: mine
        wrong name:
          - kty: RSA
            n: "t3GDc_ztlhF6tU_wrIgDif8eILah_nVsdX44kvwp0_y8Km9UdaJxix0HSfpW72mvYI1EHTVteOjKZOqcYi3l_5\
              U2KLyNgK1-h6Y4NX3_zHX46e6V50KkjBjr2EfZeV5w5bCW-0lW5xRWGMuTJMfDjzcf5vsNz7qcwTLE_81lIoz5\
              jhW7FaPA9o7mVwUxva_5aB5-zZuWLX6U_cLndHj6_Ga9mPKpnLFA25NWB7vkd1IHaWAustHhteeRlT9xtILQ6S\
              3zZm7M8kS6yiXiR3nL8m_lvDql3tbPWpUdbiKfJ1iVdP3sq9Qcd_0pHHCesBmjj721WxfB2UmO6_ugfbhbxw"
            e: AQAB
            kid: mine
          - kty: RSA
            n: "y9jcoDRBCiZzVwQMpFQmfDO9E2-G5mTSLOcA3dvnXSs0DK3tF4I_CsjlW-GLM4eZOh_qVmVYTX67R9n-jdsyQh\
              lwMbHLbMpjnYX5ivY0gaiaR4rhNtVIR1i1jdiSil7r1KfU1GWX_7Ir8nat3fUKqmTn_kxl5woa0TXZPs_MM2c"
            e: AQAB
            kid: x
        no name:
          - kty: RSA
            n: "t3GDc_ztlhF6tU_wrIgDif8eILah_nVsdX44kvwp0_y8Km9UdaJxix0HSfpW72mvYI1EHTVteOjKZOqcYi3l_5\
              U2KLyNgK1-h6Y4NX3_zHX46e6V50KkjBjr2EfZeV5w5bCW-0lW5xRWGMuTJMfDjzcf5vsNz7qcwTLE_81lIoz5\
              jhW7FaPA9o7mVwUxva_5aB5-zZuWLX6U_cLndHj6_Ga9mPKpnLFA25NWB7vkd1IHaWAustHhteeRlT9xtILQ6S\
              3zZm7M8kS6yiXiR3nL8m_lvDql3tbPWpUdbiKfJ1iVdP3sq9Qcd_0pHHCesBmjj721WxfB2UmO6_ugfbhbxw"
            e: AQAB
            kid: other
          - kty: RSA
            n: "y9jcoDRBCiZzVwQMpFQmfDO9E2-G5mTSLOcA3dvnXSs0DK3tF4I_CsjlW-GLM4eZOh_qVmVYTX67R9n-jdsyQh\
              lwMbHLbMpjnYX5ivY0gaiaR4rhNtVIR1i1jdiSil7r1KfU1GWX_7Ir8nat3fUKqmTn_kxl5woa0TXZPs_MM2c"
            e: AQAB
    want_result:
      - x:
          both: true
          "no name": true
          "wrong name": false

  - note: jwt/any PSS salt length is accepted if the policy names the algorithm
    query: data.t.p = x
    modules:
      - |
        package t

        p := [io.jwt.verify_ps256(data.token, data.key), io.jwt.decode_verify(data.token, {"cert": data.key})[0]]
    data:
      token: "eyJhbGciOiAiUFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.m-USfLCJGEMc2z2fPl1Eu4HFIxkzq2Ak9M\
        2uzu96YkCPdlJVsQ3VFQRbWKK3vS5E0KGGAwbmQRJmyQ21p9wgNUoZCWzXp-0Odx178si0R8GozgcvNsoweJ1PCe8Odl\
        YmldNh_yFV_tbIw0XljIVXzfsy_3ft45PZPBI1IEFs3Ts"
      key: |
        -----BEGIN PUBLIC KEY-----
        MIGfMA0GCSqGSIb3DQEBAQUAA4GNADCBiQKBgQDL2NygNEEKJnNXBAykVCZ8M70T
        b4bmZNIs5wDd2+ddKzQMre0Xgj8KyOVb4Yszh5k6H+pWZVhNfrtH2f6N2zJCGXAx
        sctsymOdhfmK9jSBqJpHiuE21UhHWLWN2JKKXuvUp9TUZZf/sivydq3d9QqqZOf+
        TGXnChrRNdk+z8wzZwIDAQAB
        -----END PUBLIC KEY-----
    want_result:
      - x: [true, false]

  - note: jwt/512-bit RSA keys are rejected
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.verify_rs256(data.token, data.key)
    data:
      token: "eyJhbGciOiAiUlMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAieCJ9.hMIA0OSmSLDWOaDCWhTnvTs8TGvZMliddG\
        _sfMGYoFDFwytkfGIuLUGKmayxCzFpzIF-NE9-OmGls_ThE17lbQ"
      key: |
        -----BEGIN PUBLIC KEY-----
        MFwwDQYJKoZIhvcNAQEBBQADSwAwSAJBANlUIDPtv5BbrK+UdSOPgl4GVD49NutA
        MZrLn2k/6ieMpR/92ZgQcEDprggDTztPe1gCFuwaImzo+Bdq2GN2CGsCAwEAAQ==
        -----END PUBLIC KEY-----
    want_result:
      - x: false

  - note: jwt/critical header fields must be understood
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: io.jwt.decode_verify(token, {"secret": "x"})[0] | some k, token in data.tokens}
    data:
      tokens:
        known: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCIsICJjcml0IjogWyJhbGciXX0.eyJzdWIiOiAieCJ9.NC4NSm1U4\
          d0MoTWd5Jb0TaMdxyo33A1joMmIJrLswCE"
        unknown: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCIsICJjcml0IjogWyJiNjQiXSwgImI2NCI6IGZhbHNlfQ.eyJzdWI\
          iOiAieCJ9.GVDBrFMgu2pVFQ3c1h9JCFq5TWJv7e7OJ9_2q0gbuQk"
        absent: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCIsICJjcml0IjogWyJiNjQiXX0.eyJzdWIiOiAieCJ9.KHZtXdDvq\
          XbAgEoohyngKAMWSD89E2JPUMD5BXSbrEE"
    want_result:
      - x:
          known: true
          unknown: false
          absent: true

  - note: jwt/a malformed key is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.verify_rs256("e30.e30.", "x")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.verify_rs256: failed to parse a JWK key (set): "

  - note: jwt/a private key cannot verify
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.verify_rs256("e30.e30.", data.key)
    data:
      key: |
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
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.verify_rs256: failed to extract a Key from the PEM certificate"

  - note: jwt/an RSA key with exponent 1 is rejected
    query: data.t.p = x
    modules:
      - |
        package t

        p := {io.jwt.verify_rs256(data.token, key) | some key in [data.jwk, data.pem]}
    data:
      token: "eyJhbGciOiJSUzI1NiJ9.e30.AAH__________________________________________________________________________________________________wAwMTANBglghkgBZQMEAgEFAAQg2_ep1AMBREmeqxk2wKIM7TXD6uuS-EzlrdwoObEbv4w"
      jwk: '{"kty": "RSA", "n": "vXDXCxOJl8fELHIR4BL5c0OGQOPMeCxUw533mxNQMRuqgYolOx3EXSh9MI04sIdGV8Hnsvq6_gPvihmQStTYr4sEyE19bfqWG-RQ4yuX6DAO5BvUqP7R8Xh6ZW1VAdDt_j2U96DV8Ica0czU44Z3QLCs59L-nk4ZM8tQi9jbkiM", "e": "AQ"}'
      pem: |
        -----BEGIN PUBLIC KEY-----
        MIGdMA0GCSqGSIb3DQEBAQUAA4GLADCBhwKBgQC9cNcLE4mXx8QschHgEvlzQ4ZA
        48x4LFTDnfebE1AxG6qBiiU7HcRdKH0wjTiwh0ZXweey+rr+A++KGZBK1NiviwTI
        TX1t+pYb5FDjK5foMA7kG9So/tHxeHplbVUB0O3+PZT3oNXwhxrRzNTjhndAsKzn
        0v6eThkzy1CL2NuSIwIBAQ==
        -----END PUBLIC KEY-----
    want_result:
      - x: [false]
