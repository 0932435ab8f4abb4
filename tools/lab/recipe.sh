# shellcheck shell=bash
# For the cases that type a recipe of docs/guides/recipes.md. Source it after case.sh, and call "recipe HEADING".
# The cluster is n1 and n2, and the client is the machine n3.
. "$SOURCE/tools/lab/guide.sh"
. "$SOURCE/tools/lab/app.sh"
. "$SOURCE/tools/lab/debian.sh"
PAGE=${PAGE:-$SOURCE/docs/guides/recipes.md}
export LAB_DISK=512
LAB_PLAIN+=" n3" # A client that ignores gratuitous ARP would follow no failover.
holder=n1 written=hello

# prepare_machines is for a case to replace. It runs before the first command of the recipe.
prepare_machines() { :; }

fails() {
	on "$holder" haobox status
	on "$holder" haobox why "$service"
	wrong "$@"
}

# machine_of LINE prints the machine that its prompt stands for.
machine_of() { if [ "${1%%#*}" = client ]; then echo n3; else echo "$holder"; fi; }

# type_line LINE
type_line() {
	say "$1"
	if [ "${1%%#*}" = all ]; then both "cd /root; ${1#*# }"; else must "$(machine_of "$1")" "${1#*# }"; fi
}

# reads WORD: the recipe's last command finds that word.
reads() {
	local line=${reader//hello/$1}
	on "$(machine_of "$line")" sh -c "${line#*# }" >"$TMP/read" 2>"$TMP/complaint" </dev/null && grep -q "$1" "$TMP/read"
}

# keeps_data STEP: all that was written is there, and a new word can be written and read.
keeps_data() {
	local word command=${writer#*# }
	for word in $written; do
		within 60 reads "$word" || fails "after the $1, \"$word\" is gone: $(cat "$TMP/read" "$TMP/complaint" | tail -n 3)"
	done
	word=after$1 command=${command//n1/$APP}
	if reads "$word"; then wrong "the recipe finds \"$word\" before it is written"; fi
	type_line "${writer%%#*}# ${command//hello/$word}"
	within 10 reads "$word" || fails "after the $1, new data cannot be read"
	written+=" $word"
}

# undisturbed STEP: the cluster has not unmounted the disk, counted a failure or moved anything, and n2 runs no server.
undisturbed() {
	within 90 is_good || fails "after the $1, status is not good"
	keeps_data "$1"
	[ "$(record)" = "$settled" ] || fails "the $1 has changed the service from $settled to $(record)"
	if on n2 systemctl -q is-active "$unit"; then fails "after the $1, the server is running on the standby"; fi
}

record() {
	on n1 clustat --json | python3 -c 'import json, sys
for s in json.load(sys.stdin)["services"]: print(s["state_name"], s["owner_name"], s["transition"], s.get("failures", "no failures"))'
}

# set_up_recipe HEADING boots the machines, and types the commands before "haobox service add".
set_up_recipe() {
	local line packages
	sed -n "/^### $1\$/,/^#/s/^    //p" "$PAGE" >"$TMP/recipe"
	addition=$(grep 'haobox service add' "$TMP/recipe") || wrong "the page has no recipe for $1"
	writer=$(grep -m 1 hello "$TMP/recipe") reader=$(tail -n 1 "$TMP/recipe")
	service=$(cut -d ' ' -f 5 <<<"$addition")
	read -r -a packages < <(sed -n 's/.*apt-get install -y //p' "$TMP/recipe" | xargs)
	empty_cluster
	{ "$LAB" boot n3 && "$LAB" wait n3; } || wrong "the client does not boot"
	NODES='n1 n2 n3' offer_debian "${packages[@]}"
	prepare_machines
	while read -r -u 3 line && [ "$line" != "$addition" ]; do type_line "$line"; done 3<"$TMP/recipe"
	unit=${addition#*--unit }
	unit=$(on n1 systemctl show --value -p Id "${unit%% *}")
}

# recipe HEADING [FOLDER]: the page explains why the command warns of that folder.
recipe() {
	local reinstall
	set_up_recipe "$1"
	type_line "$addition"
	cat "$TMP/out.n1"
	grep -q "^$service works on n2" "$TMP/out.n1" || fails "the service was not tried on n2"
	if grep "writes to" "$TMP/out.n1" | grep -v "writes to ${2:-},"; then fails "the command warns of state outside the disk"; fi
	settled=$(record)
	[[ $settled == 'started n1 '*' no failures' ]] || fails "expected the service on n1 without failures, seen $settled"
	undisturbed addition
	on n1 haobox status | tee "$TMP/status"
	grep -q '^Can lose n1 or n2' "$TMP/status" || fails "status makes no promise"
	if grep 'never run' "$TMP/status"; then fails "status has missed the trial"; fi

	type_line "all# systemctl restart $unit"
	undisturbed restart

	reinstall=$(sed -n 's/^all# apt-get install /all# apt-get install --reinstall /p' "$TMP/recipe")
	type_line "$reinstall"
	undisturbed reinstallation

	"$LAB" logoff n1
	holder=n2
	keeps_data failover
	right "$1 has kept its data through the addition, a restart, a reinstallation and a failover"
}
