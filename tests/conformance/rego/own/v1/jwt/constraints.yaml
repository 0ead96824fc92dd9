# Audience, time and key constraints of io.jwt.decode_verify.
cases:
  - note: jwt/the audience must match
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: [who | some who in ["", "ann", "bea"]; io.jwt.decode_verify(token, {"secret": "x", "aud": who})[0]] | some k, token in data.tokens}
    data:
      tokens:
        nobody: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.e30.WSVD41OXuNiw59dVmMZ1zmOEMQDwMc0JFpUbrx6n3oU"
        bea: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJhdWQiOiAiYmVhIn0.iY22Uw0Csm1gun_DWy8kdorCqjJWg\
          7ZkP9P8T2YwDU8"
        both: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJhdWQiOiBbImFubiIsICJiZWEiXX0.4WzbkZqL8wXgyEXtc\
          9lsZDikbU6T9DDqe2LVbEhFnNo"
        number: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJhdWQiOiAxfQ.Us9QyDHF3zLEbfliAa1UemXBzQvS9dvnlO\
          HspULzd2s"
    want_result:
      - x:
          nobody: [""]
          bea: ["bea"]
          both: ["ann", "bea"]
          number: []

  # Time claims must be numbers, so the "text" case is undefined.
  - note: jwt/exp is exclusive and nbf is inclusive
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: io.jwt.decode_verify(token, {"secret": "x", "time": 1600000000000000000})[0] | some k, token in data.tokens}
    data:
      tokens:
        over: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJleHAiOiAxNjAwMDAwMDAwfQ.jcIu8axFEQAoGLEmzL37tT\
          UobQAazB4aHbdbvdKa6QM"
        holds: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJleHAiOiAxNjAwMDAwMDAwLjF9.Vve_I6EpNnFLQaIyfNB2\
          VnNIxkra1ItpKXuLPlDPygo"
        begins: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJuYmYiOiAxNjAwMDAwMDAwfQ.A8Do7r6TquBHPrLrlaVt8N\
          E0AeD5cTzJ58PbF9pR8Ds"
        later: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJuYmYiOiAxNjAwMDAwMDAwLjF9.UeovyZcCG44bPpW9UmAJ\
          KH3gcDCJt2WnbLPrzGpmkYw"
        text: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJleHAiOiAibmV2ZXIifQ.HxCH14Mt7vS0-7vwMDITalalhg\
          W1d3klbYgqExHUqoI"
    want_result:
      - x:
          over: false
          holds: true
          begins: true
          later: false

  - note: jwt/a missing key is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode_verify("e30.e30.", {"alg": "HS256"})
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode_verify: no key constraint"

  - note: jwt/more than one key is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode_verify("e30.e30.", {"secret": "x", "cert": "{\"keys\":[]}"})
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode_verify: duplicate key constraints"

  - note: jwt/an unknown constraint is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode_verify("e30.e30.", {"secret": "x", "issuer": "y"})
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode_verify: unknown token validation constraint: issuer"
