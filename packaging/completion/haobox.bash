# bash completion for haobox and its applets. "haobox complete" prints the choices for
# haobox itself. An applet's options and commands come from "NAME --help", and nodes and
# services from cluster.conf. Nothing else runs, so that completing a fence agent cannot fence.

# _haobox_help APPLET [COMMAND]
_haobox_help() {
	case $1 in
	cman_tool | fence_tool | rg_test) set -- "$1" ;; # one text for all commands
	esac
	haobox "$@" --help 2>/dev/null </dev/null
}

# _haobox_options APPLET [COMMAND]: the options of its help, a line each.
_haobox_options() {
	_haobox_help "$@" | awk '
		/^[ \t]+-/ {
			sub(/^[ \t]+/, "")
			sub(/(  |\t).*/, "")
			n = split($0, part, /,[ \t]*|\|[ \t]*|[ \t]+or[ \t]+/)
			for (i = 1; i <= n; i++)
				if (match(part[i], /^--?[A-Za-z0-9?][-A-Za-z0-9_]*/))
					print substr(part[i], RSTART, RLENGTH)
		}'
}

# _haobox_commands APPLET [COMMAND]: the commands of its help, a line each.
_haobox_commands() {
	case $* in
	cman_tool) _haobox_help "$1" | awk '/^  [a-z]/ { print $1 }'; return ;;
	rg_test) printf '%s\n' delta noop rules test; return ;;
	fence_tool\ * | rg_test\ *) return ;; # their commands have no help of their own
	esac
	_haobox_help "$@" | awk '
		/^(COMMANDS|Commands):/ { in_list = 1; next }
		/^$/ { in_list = 0 }
		in_list && $1 !~ /^-/ { sub(/,$/, "", $1); print $1 }'
}

# _haobox_configured node|service: the names of cluster.conf, a line each, if we may read it.
_haobox_configured() {
	haobox ccs_tool "ls$1" 2>/dev/null </dev/null | awk '/^(Nodename|Name) / { in_list = 1; next } in_list { print $1 }'
}

# _haobox_kind APPLET COMMAND PREVIOUS: what the word after PREVIOUS names.
_haobox_kind() {
	case $1:$2:$3 in
	clusvcadm:*:-[dercMRsZU] | clustat:*:-s) echo service ;;
	clusvcadm:*:-[mn] | fence_node:* | fence_ack_manual:*) echo node ;;
	clustat:*:-m | cman_tool:*:-n | fence_history:*:--node | ccs_tool:delnode:delnode | ccs_sync:*:[!-]*) echo node ;;
	ccs:*:-h | ccs:*:--host | ccs:*:--rmnode | ccs:*:--addalt | ccs:*:--rmalt | ccs:*:--lsfenceinst) echo node ;;
	ccs:*:--rmservice | ccs:*:--addsubservice | ccs:*:--rmsubservice | ccs_tool:delservice:delservice) echo service ;;
	esac
}

_haobox() {
	local cur=${COMP_WORDS[COMP_CWORD]} name=${COMP_WORDS[0]##*/} first=1 command="" words="" word kind
	# "haobox NAME ..." is NAME.
	if [ "$name" = haobox ] && [ "$COMP_CWORD" -gt 1 ] && haobox --list | grep -qxF -- "${COMP_WORDS[1]}"; then
		name=${COMP_WORDS[1]}
		first=2
	fi
	if [ "$name" != haobox ] && [ "$COMP_CWORD" -gt "$first" ]; then
		case ${COMP_WORDS[first]} in
		-*) ;;
		*) if _haobox_commands "$name" | grep -qxF -- "${COMP_WORDS[first]}"; then command=${COMP_WORDS[first]}; fi ;;
		esac
	fi
	case $name:$cur in
	haobox:*) words=$(haobox complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null </dev/null | cut -f 1) ;;
	"$name":-*) words=$(_haobox_options "$name" ${command:+"$command"}) ;;
	*)
		kind=$(_haobox_kind "$name" "$command" "${COMP_WORDS[COMP_CWORD - 1]}")
		if [ -n "$kind" ]; then
			words=$(for word in $kind; do _haobox_configured "$word"; done)
		elif [ "$COMP_CWORD" = "$first" ]; then
			words=$(_haobox_commands "$name")
		elif [ -n "$command" ] && [ "$COMP_CWORD" = $((first + 1)) ]; then
			words=$(_haobox_commands "$name" "$command")
		fi
		;;
	esac
	# Not compgen -W, which would run a $(...) in a name from cluster.conf.
	COMPREPLY=()
	while read -r word; do
		if [ -n "$word" ] && [[ $word == "$cur"* ]]; then printf -v 'COMPREPLY[${#COMPREPLY[@]}]' %q "$word"; fi
	done <<<"$words"
	if [ ${#COMPREPLY[@]} -eq 0 ] && [[ $cur != -* ]]; then
		mapfile -t COMPREPLY < <(compgen -f -- "$cur")
	fi
}

# Only the commands that are installed. The other names of the binary belong to other programs: those of
# resource agents (ip, service), of Pacemaker (crm_mon), and of what phasim simulates.
mapfile -t _haobox_names < <(haobox --list-full 2>/dev/null | cut -f 5 | tr , '\n' | sed -nE 's#^(sbin|lib/haobox/ksys)/##p')
complete -F _haobox haobox "${_haobox_names[@]}"
unset _haobox_names
