"""Operands for the built-in functions of JWTs, certificates and request signing.

Importing this module adds them to differ_builtins.ARGS.
"""
import base64
import hashlib
import hmac

from differ_builtins import args, one_of, some_object
from differ_values import Num, Obj, Set, integer, to_json

# -- JWTs, each signed with one of two secrets --


def b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def token(rng, depth=0):
    header = rng.choice(
        [
            '{"alg": "HS256"}',
            '{"alg": "HS384", "kid": "a"}',
            "[]",
            "x",
            '{"alg": "HS512", "crit": ["x"], "x": 1}',
            '{"alg": "none"}',
            '{"alg": "HS256", "cty": "JWT"}',
            '{"alg": 1}',
            '{"enc": "x"}',
        ]
    )
    claims = rng.choice(
        [
            '{"aud": ["a", "b"]}',
            '{"aud": "a", "iss": "b"}',
            '{"exp": 5}',
            '{"nbf": 7.5}',
            '{"exp": "x"}',
            '{"a": 1, "a": 2.50}',
            "[]",
            "{",
        ]
    )
    if "cty" in header and depth < 3:
        claims = token(rng, depth + 1)
    text = b64(header.encode()) + "." + b64(claims.encode())
    digest = rng.choice([hashlib.sha256, hashlib.sha256, hashlib.sha384, hashlib.sha512])
    mac = hmac.new(rng.choice([b"a", b"b"]), text.encode(), digest).digest()
    return text + "." + rng.choice([b64(mac), b64(mac), b64(mac), "", "!"])


def constraints(rng):
    known = [
        ("secret", "a"),
        ("alg", "HS256"),
        ("iss", "b"),
        ("aud", "a"),
        ("other", 1),
        ("time", Num("5e9")),
        ("time", 7500000000),
        ("cert", '{"keys": []}'),
    ]
    return Obj([("secret", "a")][: rng.randrange(4)] + rng.sample(known, rng.randrange(3)))


def secret_key(rng):
    return Obj(
        [
            ("kty", rng.choice(["oct", "oct", "oct", "RSA"])),
            ("k", rng.choice(["YQ", "Yg==", "", "!"])),
        ]
    )


args("io.jwt.decode", token)
args("io.jwt.decode_verify", token, constraints)
args(
    " ".join("io.jwt.verify_" + alg for alg in ("hs256", "hs384", "hs512")),
    token,
    one_of("a", "b", ""),
)
args(
    " ".join(
        "io.jwt.verify_" + alg
        for alg in (
            "eddsa",
            "es256",
            "es384",
            "es512",
            "ps256",
            "ps384",
            "ps512",
            "rs256",
            "rs384",
            "rs512",
        )
    ),
    token,
    one_of('{"keys": []}', '{"kty": "oct", "k": "YQ"}', "", "x"),
)
args(
    "io.jwt.encode_sign",
    lambda rng: Obj(
        [("alg", rng.choice(["HS256", "HS512", "x"])), ("typ", rng.choice(["JWT", "x", 1]))]
    ),
    some_object,
    secret_key,
)
args(
    "io.jwt.encode_sign_raw",
    one_of('{"alg": "HS256"}', '{"alg": "HS384", "typ": "x"}', "{}"),
    one_of("{}", "x", "[1.50]"),
    lambda rng: to_json(secret_key(rng)),
)

# -- certificates and keys ---------------------------------------------------------------

CERTIFICATE = """-----BEGIN CERTIFICATE-----
MIIBRjCB7aADAgECAgEFMAoGCCqGSM49BAMCMA8xDTALBgNVBAMMBHNob3AwIBcN
MjAwMTAxMDAwMDAwWhgPMjEyMDAxMDEwMDAwMDBaMA8xDTALBgNVBAMMBHNob3Aw
WTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAREe8WT59RJht72uMqMtuVLB6BFFtDv
JKfr+T2/rPkacyDTsmhWXLlXee7CdBVWqPUYTMAOJC4x9mwabxseEW0PozgwNjAP
BgNVHRMBAf8EBTADAQH/MBcGA1UdEQQQMA6CDHNob3AuZXhhbXBsZTAKBgNVHQ4E
AwQBMTAKBggqhkjOPQQDAgNIADBFAiAIHw0VMfd+aiMHUYy4vdYGbJj1pyYacc1p
Xc9QNad2nAIhAL8YFAWwqJNdOSJCSCWV9r4WkIv84A51M8bWVuf7qTIS
-----END CERTIFICATE-----
"""
REQUEST = """-----BEGIN CERTIFICATE REQUEST-----
MIHpMIGQAgEAMC4xCzAJBgNVBAYTAkRFMREwDwYDVQQKDAhFeCBhbXBsZTEMMAoG
A1UEAwwDYS5iMFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAERHvFk+fUSYbe9rjK
jLblSwegRRbQ7ySn6/k9v6z5GnMg07JoVly5V3nuwnQVVqj1GEzADiQuMfZsGm8b
HhFtD6AAMAoGCCqGSM49BAMCA0gAMEUCIQDlzyPFZukNKCtsdzWqAO5QD/mRZvYG
OBbQC5zpp6J5VgIgQS2S0GDncKKfLDjJzZKqMY4qJtx8fKIJWoinyJzuSNU=
-----END CERTIFICATE REQUEST-----
"""
KEY = """-----BEGIN EC PRIVATE KEY-----
MHcCAQEEIBykCL0j4D0APk6Q7KtefRPDnfaKPoSlSm1eze7SdVJjoAoGCCqGSM49
AwEHoUQDQgAERHvFk+fUSYbe9rjKjLblSwegRRbQ7ySn6/k9v6z5GnMg07JoVly5
V3nuwnQVVqj1GEzADiQuMfZsGm8bHhFtDw==
-----END EC PRIVATE KEY-----
"""


def corrupted(text):
    """Returns a generator of the PEM text, its bare base64, or a copy with one byte changed."""

    def make(rng):
        variant = rng.randrange(4)
        if variant == 0:
            return text
        body = "".join(line for line in text.split("\n") if "-" not in line)
        if variant == 1:
            return body
        der = bytearray(base64.b64decode(body))
        der[rng.randrange(len(der))] = rng.choice([0, 1, 2, 3, 5, 48, 49, 128, 255])
        return base64.b64encode(bytes(der)).decode()

    return make


def usages(rng):
    return Obj(
        [
            ("KeyUsages", rng.choice([["KeyUsageAny"], Set(["KeyUsageServerAuth"]), ["x"], 1])),
            ("CurrentTime", rng.choice([1600000000000000000, 1, "x"])),
        ][: rng.randrange(3)]
    )


some_certificate = corrupted(CERTIFICATE)
args("crypto.x509.parse_certificates crypto.x509.parse_and_verify_certificates", some_certificate)
args(
    "crypto.x509.parse_and_verify_certificates_with_options",
    lambda rng: CERTIFICATE * rng.randrange(4),
    usages,
)
args("crypto.x509.parse_certificate_request", corrupted(REQUEST))
args("crypto.x509.parse_keypair", some_certificate, one_of(KEY, KEY, "", "x", CERTIFICATE))
args(
    "crypto.x509.parse_rsa_private_key crypto.parse_private_keys",
    one_of(KEY, KEY + KEY, CERTIFICATE, "", "x", "YWJj"),
)

# -- AWS request signing --


def request(rng):
    parts = [
        ("method", rng.choice(["get", "POST", 1])),
        ("other", 1),
        ("url", rng.choice(["http://a.b/c d?e=f&g", "x", ":x", "https://u@h:1/%2f#i"])),
        ("body", rng.choice([None, "<x>", [1]])),
        ("raw_body", rng.choice(["x", 1])),
        ("headers", rng.choice([Obj([("A", "b"), ("a", 1), ("Host", "x")]), Obj([]), 1])),
    ]
    return Obj(
        [parts[0], parts[2]][: rng.choice([2, 2, 2, 2, 1])] + rng.sample(parts, rng.randrange(3))
    )


def signer(rng):
    known = [
        ("aws_service", rng.choice(["s3", "ec2"])),
        ("aws_access_key", "a"),
        ("aws_secret_access_key", "b"),
        ("aws_region", rng.choice(["c", "c", "c", 1])),
        ("aws_session_token", "d"),
        ("disable_payload_signing", rng.choice([True, 1])),
    ]
    return Obj(known[: rng.choice([3, 4, 4, 4, 5, 6])])


args("providers.aws.sign_req", request, signer, integer)
