"""typist.py PASSWORD COMMAND...: runs the command at a terminal, and answers its questions with the password or a yes."""
import os, pty, re, sys

password, *command = sys.argv[1:]
child, terminal = pty.fork()
if child == 0:
    os.execvpe(command[0], command, dict(os.environ, TERM="dumb", NO_COLOR="1"))
line = b""
try:
    while said := os.read(terminal, 4096):
        os.write(1, said.replace(b"\r", b""))
        line = (line + said).rpartition(b"\n")[2]
        if question := re.search(rb"(?i)(password.*:|\[y/n\]) $", line):
            os.write(terminal, b"y\n" if question[1].endswith(b"]") else password.encode() + b"\n")
            line = b""
except OSError:  # Linux ends a terminal with EIO
    pass
sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
