# Decoding of JWTs by io.jwt.decode, which does not verify the signature.
cases:
  - note: jwt/a token has three parts
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode(data.token)
    data:
      token: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCJ9.eyJzdWIiOiAiYmVhIn0.vWJlgQ0kNLbqGqfEDxa3F6sOP8LuwlS\
        iAYMBeS_1Mm4"
    want_result:
      - x: [{"alg": "HS256", "typ": "JWT"}, {"sub": "bea"}, "bd6265810d2434b6ea1aa7c40f16b717ab0e3fc2eec254a2018301792ff5326e"]

  - note: jwt/a nested token decodes to the inner token
    query: data.t.p = x
    modules:
      - |
        package t

        p := {k: claims | some k, token in data.tokens; [_, claims, _] := io.jwt.decode(token)}
    data:
      tokens:
        bare: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCIsICJjdHkiOiAiSldUIn0.ZXlKaGJHY2lPaUFpU0ZNeU5UWWlMQ0\
          FpZEhsd0lqb2dJa3BYVkNKOS5leUp6ZFdJaU9pQWlZbVZoSW4wLnZXSmxnUTBrTkxicUdxZkVEeGEzRjZzT1A4THV3\
          bFNpQVlNQmVTXzFNbTQ.HQN58jxPUILC-Tt5zr_dkFbHwS6Uk3L6INi3rcd2ilk"
        quoted: "eyJhbGciOiAiSFMyNTYiLCAidHlwIjogIkpXVCIsICJjdHkiOiAiSldUIn0.ImV5SmhiR2NpT2lBaVNGTXlOVFlpTE\
          NBaWRIbHdJam9nSWtwWFZDSjkuZXlKemRXSWlPaUFpWW1WaEluMC52V0psZ1Ewa05MYnFHcWZFRHhhM0Y2c09QOEx1\
          d2xTaUFZTUJlU18xTW00Ig.39uY2knHCzgxGc_xgC6xEsd2fwji-8Bj1NhctLE-ldo"
    want_result:
      - x:
          bare: {"sub": "bea"}
          quoted: {"sub": "bea"}

  - note: jwt/invalid UTF-8 is replaced
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode("eyJhIjoi_yJ9.eyJhIjoi_yJ9._w")
    want_result:
      - x: [{"a": "�"}, {"a": "�"}, "ff"]

  - note: jwt/a string without a dot is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode("abc")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode: encoded JWT had no period separators"

  - note: jwt/a token of four parts is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode("a.b.c.d")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode: encoded JWT must have 3 sections, found 4"

  - note: jwt/a header that is not an object is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode("W10.e30.")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode: bad JWT header: decoded JSON type was not an Object"

  - note: jwt/a payload that is not an object is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode("e30.W10.")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode: decoded JSON type was not an Object"

  - note: jwt/an encrypted token is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := io.jwt.decode("eyJlbmMiOiJ4In0.e30.")
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "io.jwt.decode: JWT is a JWE object, which is not supported"
