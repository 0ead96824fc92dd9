"""TLS handshake flood: starts handshakes as fast as the server responds and completes none."""
import selectors
import socket
import ssl
import threading


def client_hello():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    outgoing = ssl.MemoryBIO()
    try:
        tls.wrap_bio(ssl.MemoryBIO(), outgoing).do_handshake()
    except ssl.SSLWantReadError:
        pass
    return outgoing.read()


class HandshakeFlood(threading.Thread):
    """Keeps `concurrency` handshakes open against a local port during a `with` block.

    The connections come from 127.0.0.2, so that the server can tell them from other
    clients. They replay one ClientHello, which costs the sender almost no CPU time.
    """

    def __init__(self, port, concurrency):
        super().__init__(daemon=True)
        self.port, self.concurrency, self.hello = port, concurrency, client_hello()
        self.answered, self.stopping = 0, False

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *exc_info):
        self.stopping = True
        self.join()

    def connect(self, selector):
        sock = socket.socket()
        sock.setblocking(False)
        sock.bind(("127.0.0.2", 0))
        sock.connect_ex(("127.0.0.1", self.port))
        selector.register(sock, selectors.EVENT_WRITE)

    def advance(self, selector, key):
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
            while not self.stopping:
                while len(selector.get_map()) < self.concurrency:
                    self.connect(selector)
                for key, _ in selector.select(0.1):
                    if not self.advance(selector, key):
                        selector.unregister(key.fileobj).fileobj.close()
            for key in list(selector.get_map().values()):
                key.fileobj.close()
