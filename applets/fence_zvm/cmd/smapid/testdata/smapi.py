"""A SMAPI client of its own, written from IBM's "Systems Management Application Programming": smapi.py PORT

Reads one call a line, FUNCTION TARGET [PARAMETER ...], from standard input and prints the codes and the output. A parameter is
"text" with its length before it, n:NUMBER of four bytes, b:NUMBER of one byte, or k:KEY=VALUE, which ends with a zero byte. The
output has to have the layout of the function, to the last byte.
"""
import socket
import struct
import sys


class Output:
    """What follows the reason code."""

    def __init__(self, data):
        self.data = data

    def take(self, n):
        if n > len(self.data):
            raise ValueError("%d bytes are missing" % (n - len(self.data)))
        part, self.data = self.data[:n], self.data[n:]
        return part

    def int4(self):
        return struct.unpack(">i", self.take(4))[0]

    def string(self):
        return self.take(self.int4()).decode("ascii")

    def array(self, item):
        inner, out = Output(self.take(self.int4())), []
        while inner.data:
            out.append(item(inner))
        return out

    def lines(self):
        text = self.take(len(self.data)).decode("ascii")
        if not text.endswith("\0"):
            raise ValueError("the last string does not end")
        return text[:-1].split("\0")


def failing(o):
    o = Output(o.take(o.int4()))
    return [o.string(), o.int4(), o.int4()]


def counts(o):
    return [o.int4(), o.int4(), o.array(failing)] if o.data else []


def names(o):
    return o.array(Output.string) if o.data else []


LAYOUTS = {
    "Image_Activate": counts,
    "Image_Deactivate": counts,
    "Image_Recycle": counts,
    "Image_Status_Query": names,
    "Image_Name_Query_DM": names,
    "Image_Query_DM": lambda o: ["%d %s" % (len(r), r.split()[0]) for r in names(o)],
    "Image_Query_Activate_Time": lambda o: [o.string(), len(o.string()), len(o.string())],
    "Image_MDISK_Link_Query": lambda o: Output(o.take(o.int4())).lines(),
    "SSI_Query": lambda o: [" ".join(line.split()[:3]) for line in o.lines()],
    "System_Information_Query": lambda o: [line.split("=")[0] for line in Output(o.take(o.int4())).lines()],
}


def parameter(word):
    kind, _, value = word.partition(":")
    if kind == "n":
        return struct.pack(">I", int(value))
    if kind == "b":
        return bytes([int(value)])
    if kind == "k":
        return value.encode() + b"\0"
    return string(word)


def string(text):
    return struct.pack(">I", len(text)) + text.encode("ascii")


def call(port, function, target, parameters):
    body = string(function) + string("CMANAGER") + string("SECRET")
    if target != "-":
        body += string(target)
    body += b"".join(parameter(p) for p in parameters)
    with socket.create_connection(("127.0.0.1", port), 60) as conn:
        conn.sendall(struct.pack(">I", len(body)) + body)
        answer = conn.makefile("rb").read()
    first, length, again, ret, reason = struct.unpack(">IIIii", answer[:20])
    if first != again or length != len(answer) - 8:
        raise ValueError("request id %d and %d, length %d of %d" % (first, again, length, len(answer) - 8))
    o = Output(answer[20:])
    values = LAYOUTS[function](o) if ret == 0 and function in LAYOUTS else []
    if o.data:
        raise ValueError("%s: %d bytes too many" % (function, len(o.data)))
    return "%d/%d %s" % (ret, reason, values)


for line in sys.stdin:
    name, target, *rest = line.split()
    print(name, target, call(int(sys.argv[1]), name, target, rest), flush=True)
