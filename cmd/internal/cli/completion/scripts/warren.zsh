#compdef warren
# zsh completion for warren. After compinit, load it with: source <(warren completion zsh)

_warren() {
	local -a lines candidates
	lines=("${(@f)$("${${(Q)words[1]}/#\~\//$HOME/}" __complete -- "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)}")
	[[ $PREFIX == --*=* ]] && compset -P 1 '*='
	case $lines[1] in
	file) _files ;;
	directory) _files -/ ;;
	*)
		candidates=("${(@)lines[2,-1]/$'\t'/:}")
		_describe warren candidates
		;;
	esac
}

if [[ $funcstack[1] == _warren ]]; then
	_warren "$@" # loaded from fpath
else
	compdef _warren warren
fi
