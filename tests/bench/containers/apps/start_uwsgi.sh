# Usage: sh start_uwsgi.sh CREATED PORT STATS_PORT WORKERS
#
# Starts uWSGI once the path CREATED is as old as /trial/delay says, in milliseconds. Unlike a fixed
# pause, this gives all twins the same start-up, unless the platform takes even longer.
#
# shellcheck shell=sh
left_ms=$(($(date -r "$1" +%s%3N) + $(cat /trial/delay) - $(date +%s%3N)))
[ "$left_ms" -le 0 ] || flock /tmp/loading sleep "${left_ms}e-3"
exec uwsgi_python3 --master --no-site --disable-logging --thunder-lock \
	--http-socket=":$2" --stats=":$3" --processes="$4" --wsgi-file=/apps/uwsgi_app.py \
	--hook-master-start='unix_signal:15 gracefully_kill_them_all'
