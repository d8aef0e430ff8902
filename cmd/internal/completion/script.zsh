#compdef PROGRAM
# zsh completion for PROGRAM. Put it into a directory of $fpath as _PROGRAM, or source it after compinit:
# PROGRAM completion zsh > /usr/local/share/zsh/site-functions/_PROGRAM
_PROGRAM() {
	local -a lines options
	local line word
	lines=("${(@f)$("${words[1]}" __complete -- "${(@)words[2,CURRENT]}" 2>/dev/null)}")
	if [[ ${lines[1]} == files ]]; then
		_files
		return
	fi
	for line in "${(@)lines[2,-1]}"; do
		word="${line%%$'\t'*}"
		# _describe expects WORD:DESCRIPTION, with a backslash before any other colon.
		options+=("${word//:/\\:}:${${line#"$word"}#$'\t'}")
	done
	_describe PROGRAM options
}
if [[ ${funcstack[1]} == _PROGRAM ]]; then
	_PROGRAM "$@"
else
	compdef _PROGRAM PROGRAM
fi
