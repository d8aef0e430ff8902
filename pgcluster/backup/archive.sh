# PostgreSQL runs this script as archive_command, also while xpd is not running. xpd puts these
# variables before it:
#   program       pgBackRest
#   dir           the directory with one subdirectory for each repository
#   repositories  the names of those subdirectories
#   bound         the bytes of WAL that may be queued
#   timeout       the seconds for which a repository may keep one file waiting, plus 1 s per MB
#
# Each repository has its own asynchronous pgBackRest process. Only that process touches the
# repository, so a repository that hangs blocks neither this script nor the other repository.

case $1 in *.partial) exit 0 ;; esac # Recovery never reads a partial segment, and pgBackRest would reject a second one of the same name.
wal=${1%/*} name=${1##*/}

# has_file REPOSITORY NAME succeeds if pgBackRest has archived the file to the repository.
has_file() { [ -e "$dir/$1/spool/archive/xpd/out/$2.ok" ]; }

# push_file REPOSITORY NAME starts the process that pushes all queued files, and waits briefly for one file.
push_file() {
	env -i "$program" --config="$dir/$1/pgbackrest.conf" --stanza=xpd --archive-async --archive-timeout=2 archive-push "$wal/$2" 2>&1
}

# stop_push REPOSITORY kills that process and its workers.
stop_push() {
	for lock in "$dir/$1"/lock/*archive*.lock; do
		[ -e "$lock" ] && ! flock -n "$lock" true || continue
		pid=$(sed -n 's/.*"pid":\([0-9][0-9]*\).*/\1/p' "$lock")
		grep -qs archive-push:async "/proc/$pid/cmdline" && kill -s KILL -- "-$(cut -d' ' -f5 "/proc/$pid/stat")"
	done
}

# measure_queue FILE... takes the .ready files, and sets newest (a WAL file's name), size and queued (both in bytes).
measure_queue() {
	eval "newest=\${$#}"
	newest=${newest##*/}
	newest=${newest%.ready}
	size=$(stat -c %s "$wal/$newest") || size=0
	queued=$(($# * size))
}

# discard_queue REPOSITORY skips all queued files, and records when the gap in the WAL archive begins.
discard_queue() {
	stop_push "$1" # It must not read files that PostgreSQL is about to recycle.
	mkdir -p "$dir/$1"
	stat -c %Y "$dir/$1/kept" >"$dir/$1/dropped.new" 2>/dev/null
	mv "$dir/$1/dropped.new" "$dir/$1/dropped"
	ls "$wal/archive_status" | sed -n 's/\.ready$//p' >"$dir/$1/discarded"
	echo "xpd: $((queued >> 20)) MB of WAL are queued, more than the limit; discarding them for the repository in $dir/$1" >&2
}

is_discarded() { grep -qsxF "$name" "$dir/$1/discarded"; }

# is_done REPOSITORY succeeds if the repository has the file or the file was discarded. The modification time of "kept" marks the last archived WAL.
is_done() {
	if has_file "$1" "$name"; then
		is_discarded "$1" || { rm -f "$dir/$1/discarded" && touch -r "$wal/$name" "$dir/$1/kept"; }
		return 0
	fi
	is_discarded "$1" || return 1
	touch "$dir/$1/dropped" || true
}

read_clock() {
	read -r now _ </proc/uptime
	now=${now%.*}
}

read_clock
started=$now
while :; do
	healthy= waiting= failed= queued=
	for repository in $repositories; do
		if is_done "$repository"; then
			is_discarded "$repository" || healthy="$healthy $repository"
			continue
		fi
		[ -n "$queued" ] || measure_queue "$wal"/archive_status/*.ready
		if [ "$queued" -gt "$bound" ]; then
			discard_queue "$repository"
			continue
		fi
		output=$(push_file "$repository" "$name")
		case $? in
		0) is_done "$repository" && healthy="$healthy $repository" ;;
		82) waiting="$waiting $repository" output= ;; # pgBackRest's code for archive-timeout
		*) failed=yes ;;
		esac
		[ -z "$output" ] || echo "$output" >&2
	done
	[ -n "$waiting$failed" ] || exit 0

	# PostgreSQL offers no later file until this one succeeds, so push the later files to the healthy repositories here.
	for repository in $healthy; do
		has_file "$repository" "$newest" || push_file "$repository" "$newest" >/dev/null
	done
	[ -n "$waiting" ] || exit 1

	read_clock
	if [ $((now - started)) -ge $((timeout + (size >> 20))) ]; then
		for repository in $waiting; do
			stop_push "$repository"
			echo "xpd: the repository in $dir/$repository did not accept WAL file $name within $((now - started)) s" >&2
		done
		exit 1
	fi
done
