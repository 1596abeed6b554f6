# bash completion for warren. Load it with: source <(warren completion bash)

_warren() {
	local line=${COMP_LINE-} words=() word i kind
	line=${line:0:${COMP_POINT-0}}
	line=${line:-${COMP_WORDS[*]:0:COMP_CWORD+1}}
	# Bash splits words at = and :, so join those that no space separates.
	for ((i = 0; i <= COMP_CWORD; i++)); do
		if ((i == 0)) || [[ $line == [[:space:]]* ]]; then
			line=${line#"${line%%[![:space:]]*}"}
			words+=("")
		fi
		word=${COMP_WORDS[i]-}
		((i == COMP_CWORD)) && word=$line
		words[${#words[@]} - 1]+=$word
		line=${line#"$word"}
	done
	local current=${words[${#words[@]} - 1]}
	[[ $current == --*=* ]] && current=${current#*=}

	COMPREPLY=()
	{
		read -r kind
		while IFS=$'\t' read -r word _; do COMPREPLY+=("$word"); done
	} < <("${words[0]/#\~\//$HOME/}" __complete -- "${words[@]:1}" 2>/dev/null)
	if [[ $kind == file || $kind == directory ]]; then
		compopt -o filenames 2>/dev/null
		while IFS= read -r word; do COMPREPLY+=("$word"); done < <(compgen -A "$kind" -- "$current")
	fi
	return 0
}

complete -F _warren warren
