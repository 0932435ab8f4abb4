"""asker.py ADDRESS DIR: asks for a web page every 50 ms, over a new connection, until DIR/enough exists.

For each answer it prints the time and the page.
"""
import os, socket, sys, time

address, folder = sys.argv[1:]
while os.path.isdir(folder) and not os.path.exists(folder + "/enough"):
    try:
        with socket.create_connection((address, 80), 0.2) as server:
            server.settimeout(1)
            server.sendall(b"GET / HTTP/1.0\r\n\r\n")
            answer = server.makefile().read().split()
        if answer[1:2] == ["200"]:
            print(time.time(), answer[-1], flush=True)
    except OSError:
        pass
    time.sleep(0.05)
