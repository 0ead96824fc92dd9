"""A webhook that appends each notified incident to /var/log/notifications.jsonl."""
import http.server
import json
import time


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with open("/var/log/notifications.jsonl", "a", encoding="utf-8") as file:
            for incident in message["incidents"]:
                row = {"time": time.time(), "status": message["status"], **incident}
                print(json.dumps(row), file=file)
        self.send_response(204)
        self.end_headers()


http.server.HTTPServer(("prometheus", 8080), Handler).serve_forever()
