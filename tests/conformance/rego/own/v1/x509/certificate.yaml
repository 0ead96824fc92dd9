# Parsing of X.509 certificates.
cases:
  - note: x509/a certificate has a subject and a validity period
    query: data.t.p = x
    modules:
      - |
        package t

        cert := crypto.x509.parse_certificates(data.cert)[0]

        p := {field: cert[field] | some field in fields}

        fields := {
        	"BasicConstraintsValid", "DNSNames", "EmailAddresses", "ExtKeyUsage", "IPAddresses", "IsCA", "KeyUsage",
        	"MaxPathLen", "NotAfter", "NotBefore", "OCSPServer", "PublicKeyAlgorithm", "SerialNumber", "SignatureAlgorithm",
        	"SubjectKeyId", "URIStrings", "UnknownExtKeyUsage", "Version",
        }
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIIB4zCCAYigAwIBAgIBBTAKBggqhkjOPQQDAjAUMRIwEAYDVQQDDAlhdXRob3Jp
        dHkwHhcNMjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAzMQswCQYDVQQGEwJE
        RTEVMBMGA1UECgwMTcO8bGxlciAmIENvMQ0wCwYDVQQDDARzaG9wMFkwEwYHKoZI
        zj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn6/k9v6z5
        GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6OBqzCBqDAMBgNVHRMB
        Af8EAjAAMA4GA1UdDwEB/wQEAwIHgDAXBgNVHSUEEDAOBggrBgEFBQcDAQYCKgMw
        OAYDVR0RBDEwL4IMc2hvcC5leGFtcGxlhhJzcGlmZmU6Ly9ldS9zaG9wP2GHBAoA
        AAeBBWFAYi5jMAwGA1UdDgQFBAMxMjMwJwYIKwYBBQUHAQEEGzAZMBcGCCsGAQUF
        BzABhgtodHRwOi8vb2NzcDAKBggqhkjOPQQDAgNJADBGAiEAsIPnsOGVYspPXhC9
        rf1mouxpMfNGIkmpIEPWCFSRMioCIQDSPuprAmk94FIhNyTMX06I8zqWaR4IQWdn
        8YufxnXJTg==
        -----END CERTIFICATE-----
    want_result:
      - x:
          BasicConstraintsValid: true
          DNSNames: ["shop.example"]
          EmailAddresses: ["a@b.c"]
          ExtKeyUsage: [1]
          IPAddresses: ["10.0.0.7"]
          IsCA: false
          KeyUsage: 1
          MaxPathLen: -1
          NotAfter: "2040-01-01T00:00:00Z"
          NotBefore: "2020-01-01T00:00:00Z"
          OCSPServer: ["http://ocsp"]
          PublicKeyAlgorithm: 3
          SerialNumber: 5
          SignatureAlgorithm: 10
          SubjectKeyId: "MTIz"
          URIStrings: ["spiffe://eu/shop?a"]
          UnknownExtKeyUsage: [[1, 2, 3]]
          Version: 3

  - note: x509/distinguished names are split into attributes
    query: data.t.p = x
    modules:
      - |
        package t

        subject := crypto.x509.parse_certificates(data.cert)[0].Subject

        p := [subject.CommonName, subject.Organization, subject.Country, count(subject.Names)]
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIIB4zCCAYigAwIBAgIBBTAKBggqhkjOPQQDAjAUMRIwEAYDVQQDDAlhdXRob3Jp
        dHkwHhcNMjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAzMQswCQYDVQQGEwJE
        RTEVMBMGA1UECgwMTcO8bGxlciAmIENvMQ0wCwYDVQQDDARzaG9wMFkwEwYHKoZI
        zj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn6/k9v6z5
        GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6OBqzCBqDAMBgNVHRMB
        Af8EAjAAMA4GA1UdDwEB/wQEAwIHgDAXBgNVHSUEEDAOBggrBgEFBQcDAQYCKgMw
        OAYDVR0RBDEwL4IMc2hvcC5leGFtcGxlhhJzcGlmZmU6Ly9ldS9zaG9wP2GHBAoA
        AAeBBWFAYi5jMAwGA1UdDgQFBAMxMjMwJwYIKwYBBQUHAQEEGzAZMBcGCCsGAQUF
        BzABhgtodHRwOi8vb2NzcDAKBggqhkjOPQQDAgNJADBGAiEAsIPnsOGVYspPXhC9
        rf1mouxpMfNGIkmpIEPWCFSRMioCIQDSPuprAmk94FIhNyTMX06I8zqWaR4IQWdn
        8YufxnXJTg==
        -----END CERTIFICATE-----
    want_result:
      - x: ["shop", ["Müller & Co"], ["DE"], 3]

  - note: x509/a URI is split into components
    query: data.t.p = x
    modules:
      - |
        package t

        uri := crypto.x509.parse_certificates(data.cert)[0].URIs[0]

        p := [uri.Scheme, uri.Host, uri.Path, uri.RawQuery]
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIIB4zCCAYigAwIBAgIBBTAKBggqhkjOPQQDAjAUMRIwEAYDVQQDDAlhdXRob3Jp
        dHkwHhcNMjAwMTAxMDAwMDAwWhcNNDAwMTAxMDAwMDAwWjAzMQswCQYDVQQGEwJE
        RTEVMBMGA1UECgwMTcO8bGxlciAmIENvMQ0wCwYDVQQDDARzaG9wMFkwEwYHKoZI
        zj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn6/k9v6z5
        GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtD6OBqzCBqDAMBgNVHRMB
        Af8EAjAAMA4GA1UdDwEB/wQEAwIHgDAXBgNVHSUEEDAOBggrBgEFBQcDAQYCKgMw
        OAYDVR0RBDEwL4IMc2hvcC5leGFtcGxlhhJzcGlmZmU6Ly9ldS9zaG9wP2GHBAoA
        AAeBBWFAYi5jMAwGA1UdDgQFBAMxMjMwJwYIKwYBBQUHAQEEGzAZMBcGCCsGAQUF
        BzABhgtodHRwOi8vb2NzcDAKBggqhkjOPQQDAgNJADBGAiEAsIPnsOGVYspPXhC9
        rf1mouxpMfNGIkmpIEPWCFSRMioCIQDSPuprAmk94FIhNyTMX06I8zqWaR4IQWdn
        8YufxnXJTg==
        -----END CERTIFICATE-----
    want_result:
      - x: ["spiffe", "eu", "/shop", "a"]

  - note: x509/invalid base64 is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_certificates(data.cert)
    data:
      cert: "?"
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.x509.parse_certificates: illegal base64 data at input byte 0"

  - note: x509/a malformed certificate is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_certificates(data.cert)
    data:
      cert: AAAA
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.x509.parse_certificates: x509: malformed certificate"

  - note: x509/other PEM block types are an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_certificates(data.cert)
    data:
      cert: |
        -----BEGIN PRIVATE KEY-----
        MC4CAQAwBQYDK2VwBCIEIGhGHmzmQ+6ivrSg2Ix5XYxf2wfSgA60Bu6XYEZ/0nQ9
        -----END PRIVATE KEY-----
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.x509.parse_certificates: PEM block type is 'PRIVATE KEY', expected CERTIFICATE"

  - note: x509/an oversized serial number is an error
    query: data.t.p = x
    modules:
      - |
        package t

        zeros := replace(sprintf("%0100000d", [0]), "0", "A")

        p := crypto.x509.parse_certificates(concat("", ["MIMBJQgwgwElAQKDAST8AQAA", zeros, "ADAA"]))
    strict_error: true
    want_error_code: eval_builtin_error
    want_error: "crypto.x509.parse_certificates: x509: malformed serial number"

  - note: x509/an access description without a location is ignored
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_certificates(data.cert)[0].OCSPServer
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIGMMH+gAwIBAgIBATAFBgMrZXAwADAeFw0yNTAxMDEwMDAwMDBaFw0yNTAxMDEw
        MDAwMDBaMAAwKjAFBgMrZXADIQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
        AAAAAKMeMBwwGgYIKwYBBQUHAQEEDjAMMAoGCCsGAQUFBzABMAUGAytlcAMCAAA=
        -----END CERTIFICATE-----
    want_result:
      - x: null

  - note: x509/each access description contributes only its own URI
    query: data.t.p = x
    modules:
      - |
        package t

        p := crypto.x509.parse_certificates(data.cert)[0].OCSPServer
    data:
      cert: |
        -----BEGIN CERTIFICATE-----
        MIG7MIGtoAMCAQICAQEwBQYDK2VwMAAwHhcNMjUwMTAxMDAwMDAwWhcNMjUwMTAx
        MDAwMDAwWjAAMCowBQYDK2VwAyEAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA
        AAAAAACjTDBKMEgGCCsGAQUFBwEBBDwwOjAUBggrBgEFBQcwAYYIaHR0cDovL2Ew
        CgYIKwYBBQUHMAEwFgYIKwYBBQUHMAGGCGh0dHA6Ly9iBQAwBQYDK2VwAwIAAA==
        -----END CERTIFICATE-----
    want_result:
      - x: ["http://a", "http://b"]
