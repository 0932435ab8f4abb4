#compdef haobox
# zsh completion for haobox. "haobox complete" prints the choices, each with its description after a tab.

local -a choices
local line
for line in ${(f)"$(haobox complete "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null </dev/null)"}; do
	line=${line//:/\\:}
	choices+=("${line/$'\t'/:}")
done
if (($#choices)); then
	_describe haobox choices
else
	_files
fi
