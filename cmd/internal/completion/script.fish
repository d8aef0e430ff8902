# fish completion for PROGRAM: PROGRAM completion fish > ~/.config/fish/completions/PROGRAM.fish
function __PROGRAM_complete
	set -l before (commandline -opc)
	set -l current (commandline -ct)
	set -l lines ($before[1] __complete -- $before[2..-1] "$current" 2>/dev/null)
	if test "$lines[1]" = files
		__fish_complete_path "$current"
	else if test (count $lines) -gt 1
		printf '%s\n' $lines[2..-1]
	end
end
complete -c PROGRAM -f -a '(__PROGRAM_complete)'
