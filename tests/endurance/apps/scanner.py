"""An anonymous scanner, which asks the storefront for pages that do not exist."""
import http.client
import itertools
import time

REQUESTS_PER_S = 150

connection = http.client.HTTPConnection("127.0.0.1", 7001, timeout=5)
begin = time.monotonic()
for number in itertools.count():
    time.sleep(max(begin + number / REQUESTS_PER_S - time.monotonic(), 0))
    connection.request("GET", f"/backup-{number}.zip")
    connection.getresponse().read()
