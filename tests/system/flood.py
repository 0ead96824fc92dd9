"""Strangers who begin TLS handshakes as fast as they are answered, and end none."""
import selectors
import socket
import ssl
import threading


def client_hello():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    said = ssl.MemoryBIO()
    try:
        tls.wrap_bio(ssl.MemoryBIO(), said).do_handshake()
    except ssl.SSLWantReadError:
        pass
    return said.read()


class Handshakes(threading.Thread):
    """So many at once at a port of this machine, while `with` lasts. They come from an
    address of their own, and say the same each time, which costs them nothing."""

    def __init__(self, port, at_once):
        super().__init__(daemon=True)
        self.port, self.at_once, self.hello = port, at_once, client_hello()
        self.answered, self.ending = 0, False

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *why):
        self.ending = True
        self.join()

    def begin(self, selector):
        sock = socket.socket()
        sock.setblocking(False)
        sock.bind(("127.0.0.2", 0))
        sock.connect_ex(("127.0.0.1", self.port))
        selector.register(sock, selectors.EVENT_WRITE)

    def goes_on(self, selector, key):
        try:
            if key.events == selectors.EVENT_READ:
                self.answered += len(key.fileobj.recv(1))
                return False
            key.fileobj.send(self.hello)
        except OSError:
            return False
        selector.modify(key.fileobj, selectors.EVENT_READ)
        return True

    def run(self):
        with selectors.DefaultSelector() as selector:
            while not self.ending:
                while len(selector.get_map()) < self.at_once:
                    self.begin(selector)
                for key, _ in selector.select(0.1):
                    if not self.goes_on(selector, key):
                        selector.unregister(key.fileobj).fileobj.close()
            for key in list(selector.get_map().values()):
                key.fileobj.close()
