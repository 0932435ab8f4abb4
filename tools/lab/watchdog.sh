# shellcheck shell=bash
# Sourced after case.sh by the cases that need a watchdog in containers.

# watchdogs gives each machine a /dev/watchdog that resets it. It is a file of FUSE, which answers the three ioctls.
watchdogs() {
	mkdir -p "$LAB_DIR/dev"
	: >"$TMP/watchdog"
	echo "$TMP/watchdog" >"$LAB_DIR/dev/watchdog"
	python3 - "$TMP/watchdog" "$LAB" <<'END' &
import ctypes, os, re, select, signal, struct, subprocess, sys, time
path, lab = sys.argv[1:]
libc, fd = ctypes.CDLL(None), os.open("/dev/fuse", os.O_RDWR)
if libc.mount(b"watchdog", path.encode(), b"fuse", 0, b"fd=%d,rootmode=100000,user_id=0,group_id=0,allow_other" % fd):
    sys.exit("no FUSE")
signal.signal(signal.SIGTERM, lambda *_: os._exit(libc.umount2(path.encode(), 2)))
GETATTR, OPEN, WRITE, RELEASE, INIT, IOCTL, UNANSWERED = 3, 14, 16, 18, 26, 39, (2, 36, 42)
timeout, armed = {}, {}  # by the node's number; armed has its boot, and when it was fed

def boot(k):
    try:
        return open("%s/n%d/nspawn.pid" % (os.environ["LAB_DIR"], k)).read()
    except OSError:
        return None

def answer(op, pid, body):
    if op == INIT:
        return struct.pack("4I2HI40x", 7, 31, 0, 0, 0, 0, 4096)
    if op == GETATTR:
        return struct.pack("16xQ52x2I20x", 1, 0o100600, 1)
    if op == OPEN:
        k = int(re.search("/%s/n([1-9])" % os.environ["LAB_NAME"], open("/proc/%d/cgroup" % pid).read())[1])
        armed[k], timeout[k] = (boot(k), time.monotonic()), 30
        return struct.pack("QI4x", k, 1)
    if op == WRITE:
        armed[body[0]] = boot(body[0]), time.monotonic()
        if b"V" in body[40:]:
            del armed[body[0]]
        return struct.pack("I4x", len(body) - 40)
    if op == IOCTL:
        if body[12] == 6:
            timeout[body[0]] = max(15, struct.unpack_from("I", body, 32)[0])
        return bytes(16) + (struct.pack("8x32s", b"lab") if body[12] == 0 else struct.pack("I", timeout[body[0]]))
    return b"" if op == RELEASE else None

while True:
    if select.select([fd], [], [], 0.2)[0]:
        request = os.read(fd, 1 << 17)
        op, unique, pid = struct.unpack_from("4xIQ16xI", request)
        if op not in UNANSWERED:
            out = answer(op, pid, request[40:])
            os.write(fd, struct.pack("IiQ", 16 + len(out or b""), -38 if out is None else 0, unique) + (out or b""))
    for k, (run, fed) in list(armed.items()):
        if time.monotonic() - fed > timeout[k] and armed.pop(k) and run and run == boot(k):
            print(time.strftime("%T"), "the watchdog resets n%d" % k, flush=True)
            subprocess.Popen([lab, "reset", "n%d" % k])
END
	within 10 grep -q " $TMP/watchdog " /proc/mounts || skip "this kernel has no FUSE"
}
