# fish completion for warren. Load it with: warren completion fish | source

function __warren_complete
    set -l words (commandline -opc)
    set -l current (commandline -ct)
    set -l program (string replace -r '^~/' "$HOME/" -- $words[1])
    set -e words[1]
    type -q $program; or return
    set -l lines ($program __complete -- $words "$current" 2>/dev/null)
    set -l flag (string match -r -- '^--[^=]*=' "$current")
    set -l value (string replace -r -- '^--[^=]*=' '' "$current")
    set -l kind $lines[1]
    set -e lines[1]
    switch "$kind"
        case file
            set lines (complete -C"__warren_no_such_command $value")
        case directory
            set lines (complete -C"__warren_no_such_command $value" | string match -r '.*/$')
    end
    for line in $lines
        printf '%s%s\n' "$flag" $line
    end
end

complete -c warren -e
complete -c warren -f -a '(__warren_complete)'
