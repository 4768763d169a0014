"""As much of a WebSocket client (RFC 6455) as the platform test needs. Python's standard library has none."""

import base64
import json
import os
import socket
import time
from urllib.parse import urlsplit

from programs import TIMEOUT_SECONDS, expect, expect_in

FINAL_TEXT_FRAME = 0x81
MASKED = 0x80
# In place of a length, these values announce a length of so many bytes.
LONG_LENGTHS = {126: 2, 127: 8}


class Stream:
    def __init__(self, console, cluster):
        url = urlsplit(console.url)
        self.socket = socket.create_connection((url.hostname, url.port), timeout=TIMEOUT_SECONDS)
        self.reader = self.socket.makefile("rb")

        self.socket.sendall(
            f"GET /api/v1/clusters/{cluster}/stream HTTP/1.1\r\nHost: {url.netloc}\r\nOrigin: {console.url}\r\n"
            f"Authorization: Bearer {console.key}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {base64.b64encode(os.urandom(16)).decode()}\r\n"
            "Sec-WebSocket-Protocol: zooscope.v1.json\r\n\r\n".encode()
        )

        expect_in(b" 101 ", self.reader.readline())
        while self.reader.readline().strip():
            pass

    def send(self, message):
        """The message must have less than 126 bytes. A mask of zeros leaves it as it is."""
        payload = json.dumps(message).encode()
        self.socket.sendall(bytes([FINAL_TEXT_FRAME, MASKED + len(payload), 0, 0, 0, 0]) + payload)

    def wait_for_text(self, text):
        deadline = time.monotonic() + TIMEOUT_SECONDS

        while text.encode() not in self.receive():
            expect(time.monotonic() < deadline, f"timeout while waiting for {text!r} in the stream")

    def receive(self):
        header = self.reader.read(2)
        expect(len(header) == 2, "the console has closed the stream")

        length = header[1]
        if length in LONG_LENGTHS:
            length = int.from_bytes(self.reader.read(LONG_LENGTHS[length]), "big")
        return self.reader.read(length)

    def close(self):
        self.reader.close()
        self.socket.close()
