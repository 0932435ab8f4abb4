# Draws the failover of step 3 as SVG. It reads lines "SECONDS s PROGRAM: TEXT".

function first(name) { if (!(name in at)) at[name] = $1 + 0 }
function x(seconds) { return 350 + 440 * seconds / last }

function bar(who, what, from, to, colour,    y) {
	if (!(from in at) || !(to in at)) {
		print "timeline: the log has no event \"" from "\" or \"" to "\"" >"/dev/stderr"
		exit 1
	}
	y = 56 + 30 * rows++
	printf "<text x='16' y='%d' font-weight='bold'>%s</text><text x='110' y='%d'>%s</text>\n", y + 14, who, y + 14, what
	printf "<rect x='%.1f' y='%d' width='%.1f' height='18' rx='2' fill='%s'/>\n", x(at[from]), y, x(at[to]) - x(at[from]) + 1, colour
	printf "<text x='%.1f' y='%d'>%.1f s</text>\n", x(at[to]) + 7, y + 14, at[to] - at[from]
}

/new membership/ { first("noticed") }
/fencing node/ { first("fencing") }
/z\/VM: .* is off/ { first("off") }
/jid=.*Done/ { first("recovered") }
/(Taking over|Starting stopped) service/ { first("starting") }
/Service .* started/ { first("started") }
/client:/ { first("answer") }
$1 > last { last = $1 }

END {
	at["frozen"] = 0
	print "<svg xmlns='http://www.w3.org/2000/svg' width='860' height='270' viewBox='0 0 860 270' font-family='sans-serif' font-size='13' fill='#1f2328'>"
	print "<rect width='860' height='270' rx='6' fill='#fff'/>"
	print "<text x='16' y='30' font-size='16' font-weight='bold'>CNODE1 freezes; CNODE2 takes over the web service (s390x, emulated)</text>"
	for (t = 0; t <= last; t += last > 50 ? 20 : 5)
		printf "<path d='M%.1f 48V234' stroke='#e4e7eb'/><text x='%.1f' y='252' text-anchor='middle'>%d s</text>\n", x(t), x(t), t
	bar("corosync", "waits for the token", "frozen", "noticed", "#8c959f")
	bar("fenced", "decides who fences", "noticed", "fencing", "#0969da")
	bar("z/VM", "logs CNODE1 off", "fencing", "off", "#8250df")
	bar("DLM, GFS2", "recover locks and journal", "off", "recovered", "#bf8700")
	bar("rgmanager", "starts address and Apache", "starting", "started", "#1a7f37")
	bar("client", "gets no answer", "frozen", "answer", "#cf222e")
	print "</svg>"
}
