"""An insecure TLS 1.3 client (RFC 8446) for load generation, without the I/O.

It authenticates with a certificate, but does not verify the server, and all sessions share one
ClientHello. The server does its usual work. An OpenSSL client costs as much as the server, so
one process that stands for thousands of machines would respond late, and measure itself.
"""
import hashlib
import hmac
import os
import pathlib
import re
import ssl

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, x25519
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

HANDSHAKE, APPLICATION_DATA = 22, 23  # record types
CERTIFICATE, CERTIFICATE_VERIFY, FINISHED = 11, 15, 20  # message types
ECDSA_P256_SHA256, X25519 = b"\x04\x03", b"\x00\x1d"
KEY_SHARE = b"\x00\x33\x00\x24" + X25519 + b"\x00\x20"  # precedes the key in a ServerHello
SHARED_KEY = x25519.X25519PrivateKey.generate()


def vector(length_bytes, data):
    return len(data).to_bytes(length_bytes, "big") + data


def message(kind, body):
    return bytes([kind]) + vector(3, body)


def client_hello():
    key = SHARED_KEY.public_key().public_bytes(
        serialization.Encoding.Raw, serialization.PublicFormat.Raw
    )
    extensions = {
        10: vector(2, X25519),  # supported_groups
        13: vector(2, ECDSA_P256_SHA256),  # signature_algorithms
        43: vector(1, b"\x03\x04"),  # supported_versions
        51: vector(2, X25519 + vector(2, key)),  # key_share
    }
    body = b"\x03\x03" + os.urandom(32) + vector(1, b"")
    body += vector(2, b"\x13\x01") + vector(1, b"\0")  # TLS_AES_128_GCM_SHA256, no compression
    body += vector(2, b"".join(bytes([0, kind]) + vector(2, e) for kind, e in extensions.items()))
    return message(1, body)


HELLO_MESSAGE = client_hello()
CLIENT_HELLO = b"\x16\x03\x01" + vector(2, HELLO_MESSAGE)


def expand(secret, label, context=b"", length=32):
    """Computes HKDF-Expand-Label (section 7.1)."""
    info = bytes([0, length]) + vector(1, b"tls13 " + label) + vector(1, context)
    return hmac.digest(secret, info + b"\1", "sha256")[:length]


def next_secret(secret, key=bytes(32)):
    """Returns the next secret of the key schedule (section 7.1)."""
    return hmac.digest(expand(secret, b"derived", hashlib.sha256().digest()), key, "sha256")


EARLY_SECRET = hmac.digest(bytes(32), bytes(32), "sha256")


class RecordCipher:
    """Protects the records of one direction (section 5.2)."""

    def __init__(self, secret):
        self.secret, self.aead = secret, AESGCM(expand(secret, b"key", length=16))
        self.iv, self.sequence = int.from_bytes(expand(secret, b"iv", length=12), "big"), -1

    def nonce(self):
        self.sequence += 1
        return (self.iv ^ self.sequence).to_bytes(12, "big")

    def seal(self, kind, data):
        header = b"\x17\x03\x03" + (len(data) + 17).to_bytes(2, "big")
        return header + self.aead.encrypt(self.nonce(), data + bytes([kind]), header)

    def open(self, record):
        plain = self.aead.decrypt(self.nonce(), record[5:], record[:5])
        return plain[-1], plain[:-1]


class Identity:
    """The P-256 key and the Certificate message of a certificate directory."""

    def __init__(self, folder):
        folder = pathlib.Path(folder)
        self.key = serialization.load_pem_private_key((folder / "key.pem").read_bytes(), None)
        chain = re.findall(r"-----BEGIN.*[^-]*-----END.*", (folder / "cert.pem").read_text())
        entries = [vector(3, ssl.PEM_cert_to_DER_cert(pem)) + vector(2, b"") for pem in chain]
        self.certificate = message(CERTIFICATE, vector(1, b"") + vector(3, b"".join(entries)))


class Session:
    """Continues a handshake after CLIENT_HELLO, sends `request`, and collects `response`. It
    expects one handshake message in each record, as OpenSSL sends them.
    """

    def __init__(self, identity, request):
        self.identity, self.request, self.response = identity, request, b""
        self.received, self.unread = False, b""
        self.transcript = hashlib.sha256(HELLO_MESSAGE)
        self.secret = self.reader = self.writer = None

    def receive(self, data):
        """Processes bytes from the server, and returns the bytes to send."""
        self.received, self.unread, output = True, self.unread + data, b""
        while len(self.unread) >= (end := 5 + int.from_bytes(self.unread[3:5], "big")):
            record, self.unread = self.unread[:end], self.unread[end:]
            if record[0] == HANDSHAKE:
                self.on_server_hello(record[5:])
            elif record[0] == APPLICATION_DATA:
                output += self.on_encrypted(*self.reader.open(record))
        return output

    def ciphers(self, phase):
        """Returns the server's and the client's cipher."""
        labels = (b"s %s traffic" % phase, b"c %s traffic" % phase)
        return [RecordCipher(expand(self.secret, x, self.transcript.digest())) for x in labels]

    def on_server_hello(self, hello):
        self.transcript.update(hello)
        key = x25519.X25519PublicKey.from_public_bytes(hello.partition(KEY_SHARE)[2][:32])
        self.secret = next_secret(EARLY_SECRET, SHARED_KEY.exchange(key))
        self.reader, self.writer = self.ciphers(b"hs")

    def on_encrypted(self, kind, data):
        if kind == APPLICATION_DATA:
            self.response += data
        if kind != HANDSHAKE:
            return b""
        self.transcript.update(data)
        if data[0] != FINISHED:
            return b""
        self.secret = next_secret(self.secret)
        self.reader, writer = self.ciphers(b"ap")
        flight = self.writer.seal(HANDSHAKE, self.authentication())
        return flight + writer.seal(APPLICATION_DATA, self.request)

    def authentication(self):
        """Returns the messages Certificate, CertificateVerify and Finished (section 4.4)."""
        self.transcript.update(self.identity.certificate)
        signed = b" " * 64 + b"TLS 1.3, client CertificateVerify\0" + self.transcript.digest()
        signature = self.identity.key.sign(signed, ec.ECDSA(hashes.SHA256()))
        verify = message(CERTIFICATE_VERIFY, ECDSA_P256_SHA256 + vector(2, signature))
        self.transcript.update(verify)
        key = expand(self.writer.secret, b"finished")
        finished = message(FINISHED, hmac.digest(key, self.transcript.digest(), "sha256"))
        return self.identity.certificate + verify + finished
