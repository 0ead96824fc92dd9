# Starts the controller, loads the files of this folder into it, and prints the dashboard's URL.
# shellcheck shell=sh
set -eu

# At the first start, create the state, and a token that signs a browser in as the user `visitor`.
tokens=/var/lib/regentd/tokens
if [ ! -e $tokens ]; then
	install -m 600 /dev/null $tokens
	echo "user $(od -An -N16 -tx1 /dev/urandom | tr -d ' ') visitor" >$tokens
	regentd init --config regentd.yaml
fi
read -r _ token _ <$tokens

(
	set +e # After a mistake in a file, print the error, and the URL too.
	until regent cluster status >/dev/null 2>&1; do sleep 1; done
	regent auth role grant visitor author >/dev/null
	regent apply -f . --name shop --create-region >/dev/null
	regent bundle push policy --region local >/dev/null
	printf '\nDashboard: http://127.0.0.1:7413/#token=%s\n\n' "$token"
) &

exec regentd --config regentd.yaml
