"""hungry.py serve NAME ADDRESS: a web server that uses up the memory when the file /run/eat.NAME appears.
hungry.py eat HOW SECONDS: only uses up the memory.

The file has HOW and SECONDS. With "one", a single process grows until it is killed. With "many", small workers are started
for that long, as by a web server or a database without a limit on its clients. All keep using what they have.
"""
import os, socket, sys, time

PAGE = 4096
STEP = 4 << 20


def use(blocks):
    for block in blocks:
        block[::PAGE] = b"x" * (len(block) // PAGE)


def work(end, parent):
    blocks = [bytearray(STEP)]
    while time.monotonic() < end and os.getppid() == parent:
        use(blocks)
        time.sleep(2)
    os._exit(0)


def eat(how, seconds):
    end, parent, blocks = time.monotonic() + float(seconds), os.getpid(), []
    while time.monotonic() < end:
        if how == "one":
            blocks.append(bytearray(STEP))
            use([blocks[-1], blocks[len(blocks) // 2]])
            continue
        try:
            if os.fork() == 0:
                work(end, parent)
            os.waitpid(-1, os.WNOHANG)
        except OSError:
            pass
        time.sleep(0.05)


def serve(name, address):
    server = socket.create_server((address, 80))
    server.settimeout(0.5)
    order = "/run/eat." + name
    while True:
        if os.path.exists(order):
            words = open(order).read().split()
            os.remove(order)
            eat(*words)
        try:
            with server.accept()[0] as client:
                client.settimeout(1)
                client.recv(1000)
                client.sendall(f"HTTP/1.0 200 OK\r\n\r\n{socket.gethostname()}\n".encode())
        except OSError:
            pass


{"serve": serve, "eat": eat}[sys.argv[1]](*sys.argv[2:])
