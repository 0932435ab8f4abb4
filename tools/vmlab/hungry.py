"""hungry.py serve NAME ADDRESS: a web server that uses up the memory when the file /run/eat.NAME appears.
hungry.py eat HOW SECONDS: only uses up the memory.

The file has HOW and SECONDS. With "one", a single process grows until it is killed. With "many", small workers are started for
SECONDS, as by a web server or a database without a limit on its clients.
"""
import os, signal, socket, sys, time

PAGE = 4096
STEP = 4 << 20


def use(block):
    block[::PAGE] = b"x" * (len(block) // PAGE)


def work(parent):
    block = bytearray(STEP)
    while os.getppid() == parent:
        use(block)
        time.sleep(2)
    os._exit(0)


def grow():
    blocks = []
    while True:
        blocks.append(bytearray(STEP))
        use(blocks[-1])
        use(blocks[len(blocks) // 2])


def eat(how, seconds):
    if how == "one":
        grow()
    end, parent, workers = time.monotonic() + float(seconds), os.getpid(), []
    while time.monotonic() < end:
        try:
            workers.append(os.fork() or work(parent))
        except OSError:
            pass
        time.sleep(0.05)
    for worker in workers:
        os.kill(worker, signal.SIGKILL)
        os.waitpid(worker, 0)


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
