#!/usr/bin/env python3
"""The two ends of a load balancer.

balanced.py serve NAME DIR    a real server on the ports 80 and 81; its page has the status 503 while DIR/sick.NAME exists
balanced.py ask ADDRESS DIR   a client of both ports, until DIR/enough exists

The server answers each line with its name and the hash of all lines of that connection, so the client notices a lost byte or
another server. The client keeps OPEN connections to each port, and opens a new one every PAUSE seconds. It writes
"TIME PORT SERVER BEGAN" to DIR/new, "TIME CONNECTION SERVER" to DIR/open, and what breaks to DIR/broken.
"""
import asyncio
import hashlib
import os
import sys
import time

PORTS = (80, 81)
OPEN = 4
PAUSE = 0.025
role, who, folder = sys.argv[1:]


def note(file, *words):
    with open(f"{folder}/{file}", "a") as f:
        print(f"{time.time():.3f}", *words, file=f)


async def answer(reader, writer):
    seen = hashlib.sha256()
    try:
        while line := await reader.readline():
            if line.startswith(b"GET "):
                await reader.readuntil(b"\r\n\r\n")
                writer.write(b"HTTP/1.0 %d X\r\n\r\n" % (503 if os.path.exists(f"{folder}/sick.{who}") else 200))
                break
            seen.update(line)
            writer.write(f"{who} {seen.hexdigest()}\n".encode())
    except (OSError, EOFError):
        pass
    writer.close()


async def exchange(reader, writer, sent):
    line = os.urandom(200).hex().encode() + b"\n"
    sent.update(line)
    writer.write(line)
    words = (await reader.readline()).decode().split()
    if words[1:] != [sent.hexdigest()]:
        raise OSError(f"the answer is {words}")
    return words[0]


async def hold(port, number):
    sent = hashlib.sha256()
    try:
        reader, writer = await asyncio.open_connection(who, port)
        while True:
            note("open", f"{port}/{number}", await exchange(reader, writer, sent))
            await asyncio.sleep(0.5)
    except OSError as e:
        note("broken", f"{port}/{number}", e)


async def once(port):
    began, writer = time.time(), None
    try:
        async with asyncio.timeout(0.9):  # before TCP would try again
            reader, writer = await asyncio.open_connection(who, port)
            note("new", port, await exchange(reader, writer, hashlib.sha256()), f"{began:.3f}")
    except OSError:
        pass
    if writer:
        writer.close()


async def ask():
    tasks = {asyncio.create_task(hold(port, n)) for port in PORTS for n in range(OPEN)}
    await asyncio.sleep(1)  # so the scheduler deals these out in a row
    while os.path.isdir(folder) and not os.path.exists(f"{folder}/enough"):
        for port in PORTS:
            task = asyncio.create_task(once(port))
            tasks.add(task)
            task.add_done_callback(tasks.discard)
            await asyncio.sleep(PAUSE)


async def serve():
    servers = [await asyncio.start_server(answer, "0.0.0.0", port) for port in PORTS]
    await servers[0].serve_forever()


asyncio.run(serve() if role == "serve" else ask())
