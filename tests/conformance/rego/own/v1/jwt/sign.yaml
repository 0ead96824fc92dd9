# Signing of JWTs.
cases:
  - note: jwt/deterministic algorithms give a fixed signature
    query: data.t.p = x
    modules:
      - |
        package t

        p := {alg: io.jwt.encode_sign({"alg": alg, "typ": "JWT"}, {"sub": "bea"}, key) |
        	some alg, key in data.keys
        }
    data:
      keys:
        HS256:
          kty: oct
          k: c2VjcmV0
        RS256:
          kty: RSA
          n: "y9jcoDRBCiZzVwQMpFQmfDO9E2-G5mTSLOcA3dvnXSs0DK3tF4I_CsjlW-GLM4eZOh_qVmVYTX67R9n-jdsyQhlw\
            MbHLbMpjnYX5ivY0gaiaR4rhNtVIR1i1jdiSil7r1KfU1GWX_7Ir8nat3fUKqmTn_kxl5woa0TXZPs_MM2c"
          e: AQAB
          d: "Y1vo7g2KRjBHt_o5Tz_VImT1nCuYTWSHLWvLeFhfhYIxdJyyG-tYXyFc6lQdTZiijzpPNp1fVSaYkoUnFm3pKIAO\
            7c61kNvdiopZBpgxgROo1P_jPcaUFFDBT-vKgG4xPzg2VPMlmglN-ZpmqsOBhhv1yDwLLfG7Q5hfsBWW6sE"
          p: "6VDrC_mdR-dz8fgmD2M2N3udVlJe8iareUScEJeyPJdsNLnUhrhAHLk6Rw2JR9Hi44nWvOU3b9bY1gwcd6MiDQ"
          q: "36p7C9vxmx3uJaPIZNyBD_l5eWmc47GEf0q6aVSyHClYaO5mcDIntfPyRMf5jkkNBeuuPuLj0I8RKA--ORLyQw"
          dp: "O4j1YUnhk16BHIZYl-aWCBRX8pX0OlAZw0j5ldZPmdx9tPqSO4o6edneABF5LUVmYu9iRzMqMTSeggf3H6QV5Q"
          dq: "K-qJZna1JcPmsrVJ76PsI3rUgyZdi8ebQHMnzu62Whk0JsZIjtcKPQu9EgxBz9JAIF16RRa_rH-q2rbcntA9iQ"
          qi: "Bn4e-j7OuTc1nUrBKEaM30IEqDoOT5pJfwXjy8FuslbxzdZAdVD-u9yjqj9KmhiUc3JQVvloz1ikyZpiyXJRjg"
        EdDSA:
          kty: OKP
          crv: Ed25519
          x: P4S1kYN431dnjTDZnErfUkjJUAF2tE8zkZ71cfeMv7Q
          d: "aEYebOZD7qK-tKDYjHldjF_bB9KADrQG7pdgRn_SdD0"
    want_result:
      - x:
          HS256: "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJiZWEifQ.-mfjhonWNgnDx1fZen1GFURbYk4zoCBRk8WZGCvEYSg"
          RS256: "eyJhbGciOiJSUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJiZWEifQ.yOhPSrI2LEURzUp6saFcw3mdK0fyojKvqP1t4WtWKKj_ne7QfumpSDd1RL5ojRARu8TfS95E3ASL0_sB2hBc7PxNItwbUvRIFVreLBRyCFz_0jKl0IQbDnM72i8s0z9JAPAeQg2SgEHyL9A_cvyAOqbMtD97nyukemWQcZGTK6M"
          EdDSA: "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJzdWIiOiJiZWEifQ.fVL7EcZ-hbf25FIGdScc2Bf9jaoToaeF3urcTFU1CZq2BTzPBzSnXMvQa3br7fAUiAHyk0bdaQPTMVCpLEN1Ag"

  - note: jwt/a signed token verifies
    query: data.t.p = x
    modules:
      - |
        package t

        p := {alg: io.jwt.decode_verify(token, {"cert": json.marshal(data.keys[alg])})[0] |
        	some alg in ["ES384", "PS256"]
        	token := io.jwt.encode_sign({"alg": alg}, {}, data.keys[alg])
        }
    data:
      keys:
        ES384:
          kty: EC
          crv: "P-384"
          x: "R_BBCTp9YhsgojQ9lWHsBNGcqIhg7kS1H5H83M_wYKTQMPLWwmfvywJahoqTXneZ"
          y: "4k7PvY3eCrVwgkIdgSZe0OWjfSMhVCrVdI88FJpLsV_NkWR31kLfItK6vjuFSRWF"
          d: "w1YdMN4ja8ycVQSMfmER5yKPHBPcnwKXX3Y0HEMUzvPLCORU4rOzV66QMG7QrSBv"
        PS256:
          kty: RSA
          n: "y9jcoDRBCiZzVwQMpFQmfDO9E2-G5mTSLOcA3dvnXSs0DK3tF4I_CsjlW-GLM4eZOh_qVmVYTX67R9n-jdsyQhlw\
            MbHLbMpjnYX5ivY0gaiaR4rhNtVIR1i1jdiSil7r1KfU1GWX_7Ir8nat3fUKqmTn_kxl5woa0TXZPs_MM2c"
          e: AQAB
          d: "Y1vo7g2KRjBHt_o5Tz_VImT1nCuYTWSHLWvLeFhfhYIxdJyyG-tYXyFc6lQdTZiijzpPNp1fVSaYkoUnFm3pKIAO\
            7c61kNvdiopZBpgxgROo1P_jPcaUFFDBT-vKgG4xPzg2VPMlmglN-ZpmqsOBhhv1yDwLLfG7Q5hfsBWW6sE"
          p: "6VDrC_mdR-dz8fgmD2M2N3udVlJe8iareUScEJeyPJdsNLnUhrhAHLk6Rw2JR9Hi44nWvOU3b9bY1gwcd6MiDQ"
          q: "36p7C9vxmx3uJaPIZNyBD_l5eWmc47GEf0q6aVSyHClYaO5mcDIntfPyRMf5jkkNBeuuPuLj0I8RKA--ORLyQw"
          dp: "O4j1YUnhk16BHIZYl-aWCBRX8pX0OlAZw0j5ldZPmdx9tPqSO4o6edneABF5LUVmYu9iRzMqMTSeggf3H6QV5Q"
          dq: "K-qJZna1JcPmsrVJ76PsI3rUgyZdi8ebQHMnzu62Whk0JsZIjtcKPQu9EgxBz9JAIF16RRa_rH-q2rbcntA9iQ"
          qi: "Bn4e-j7OuTc1nUrBKEaM30IEqDoOT5pJfwXjy8FuslbxzdZAdVD-u9yjqj9KmhiUc3JQVvloz1ikyZpiyXJRjg"
    want_result:
      - x:
          ES384: true
          PS256: true

  - note: jwt/raw strings are signed unchanged
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.encode_sign_raw("{ \"alg\": \"HS256\", \"typ\": \"text\" }", "no JSON", `{"kty": "oct", "k": "eA"}`)
    want_result:
      - x: "eyAiYWxnIjogIkhTMjU2IiwgInR5cCI6ICJ0ZXh0IiB9.bm8gSlNPTg.d6p23HWeXSKLBXmQQxKrzuRXhkdEv2rCuCcEgAufbU4"

  - note: jwt/a public key cannot sign
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.encode_sign({"alg": "RS256"}, {}, data.key)
    data:
      key:
        kty: RSA
        n: "y9jcoDRBCiZzVwQMpFQmfDO9E2-G5mTSLOcA3dvnXSs0DK3tF4I_CsjlW-GLM4eZOh_qVmVYTX67R9n-jdsyQhlwMb\
          HLbMpjnYX5ivY0gaiaR4rhNtVIR1i1jdiSil7r1KfU1GWX_7Ir8nat3fUKqmTn_kxl5woa0TXZPs_MM2c"
        e: AQAB
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.encode_sign: jwsbb.Sign: invalid key type *jwk.rsaPublicKey"

  - note: jwt/the payload must be JSON if the header requires it
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.encode_sign_raw(`{"alg": "HS256", "typ": "JWT"}`, "x", `{"kty": "oct", "k": "eA"}`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "type is JWT but payload is not JSON"

  - note: jwt/a header with a syntax error is not said to lack the algorithm
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.encode_sign_raw(`{"alg": "HS256"`, "{}", `{"kty": "oct", "k": "eA"}`)
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "missing or invalid 'alg' header: cannot parse JSON"
