# shellcheck shell=bash
# For the cases that type the page $PAGE. Source it after case.sh. The machines have the addresses of our examples.
export LAB_NET=192.0.2
NET=$LAB_NET

# only_section GUIDE HEADING makes that section of a guide the page.
only_section() {
	PAGE=$TMP/section.md
	sed -n "/^## $2\$/,/^## /p" "$SOURCE/docs/guides/$1.md" | grep . >"$PAGE" || wrong "$1.md has no section \"$2\""
}

# block PATTERN prints the example whose first line begins so.
block() { sed -n "/^    $1/,/^[^ ]/s/^    //p" "$PAGE"; }

# types NODE BEGIN runs the command of the page that begins so, with the caller's input. The lab's servers have no TLS.
types() {
	local line
	line=$(grep -m 1 "^    $2" "$PAGE") || wrong "the page has no command \"$2\""
	echo "$line" | tee -a "$TMP/typed"
	T=120 on "$1" sh -c "${line/https:/http:}" >"$TMP/said" 2>&1 || wrong "$line: $(tail -n 3 "$TMP/said")"
	cat "$TMP/said"
}

# refuses PATTERN TEXT: those shell commands fail on n1, and say the pattern.
refuses() {
	if logged_shell n1 "$2"; then wrong "not refused: $2"; fi
	grep -- "$1" "$TMP/out.n1" || wrong "$2 does not say \"$1\": $(cat "$TMP/out.n1")"
}

# all_typed [HEADING]: no command before that heading was left out.
all_typed() {
	if sed "/^## ${1:-}\$/q" "$PAGE" | grep -E '^    (haobox|systemctl|promtool) ' | grep -vxFf "$TMP/typed"; then
		wrong "the case does not type the commands above"
	fi
}
