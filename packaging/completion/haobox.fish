# fish completion for haobox. "haobox complete" prints the choices, each with its description after a tab.

function __haobox_choices
    set -l current (commandline -ct)
    set -l choices (haobox complete (commandline -opc)[2..] "$current" 2>/dev/null </dev/null)
    if set -q choices[1]
        printf '%s\n' $choices
    else
        __fish_complete_path "$current"
    end
end

complete -c haobox -f -a '(__haobox_choices)'
