#!/usr/bin/env bash
# systemd 252 (Debian 12): on /run/systemd/private, a short method call that is read together with the BEGIN of the
# login gets no answer until more bytes arrive. The D-Bus specification lets a client send it right after BEGIN, and a
# busy systemd then reads both at once.
#
# Seen:
#   a call with BEGIN: silence
#   after a second call: an answer
#
# So haobox repeats a ping on that socket until one is answered.
# Run it as root on a machine that systemd has booted. It needs python3, and changes nothing.
set -euo pipefail

systemctl --version | head -n 1
python3 - <<'X'
import select, socket, struct, sys

def ping(serial):
    fields = b""
    for code, kind, text in (1, b"o", b"/"), (2, b"s", b"org.freedesktop.DBus.Peer"), (3, b"s", b"Ping"):
        fields += bytes(-len(fields) % 8) + struct.pack("<BBcxI", code, 1, kind, len(text)) + text + b"\0"
    return struct.pack("<cBBBIII", b"l", 1, 0, 1, 0, serial, len(fields)) + fields + bytes(-len(fields) % 8)

def outcome(data):
    s.sendall(data)
    return "an answer" if select.select([s], [], [], 3)[0] and s.recv(4096) else "silence"

s = socket.socket(socket.AF_UNIX)
s.connect("/run/systemd/private")
s.sendall(b"\0AUTH EXTERNAL 30\r\n")
assert s.recv(4096).startswith(b"OK ")
first, second = outcome(b"BEGIN\r\n" + ping(1)), outcome(ping(2))
print(f"a call with BEGIN: {first}\nafter a second call: {second}")
if (first, second) != ("silence", "an answer"):
    sys.exit("changed: systemd reads a call that comes with the login")
X
