# Starts the controller, loads the files of this folder into it, and prints the dashboard's URL.
# shellcheck shell=sh
set -eu

# At the first start, create a token that signs a browser in as the user `visitor`, and the state.
state=/var/lib/regentd
if [ ! -e $state/initialized ]; then
	install -m 600 /dev/null $state/tokens
	echo "user $(od -An -N16 -tx1 /dev/urandom | tr -d ' ') visitor" >$state/tokens
	regentd init --config regentd.yaml
	touch $state/initialized
fi
read -r _ token _ <$state/tokens

(
	set +e # After a mistake in a file, print the error, and the URL too.
	until regent cluster status >/dev/null 2>&1; do sleep 1; done
	regent auth role grant visitor author >/dev/null
	regent apply -f . --name shop --create-region >/dev/null
	# Only the first start pushes the policy, so that a restart does not undo a rollback.
	regent bundle list --region local --json | grep -q sha256 ||
		regent bundle push policy --region local >/dev/null
	printf '\nDashboard: http://127.0.0.1:7413/#token=%s\n\n' "$token"
) &

exec regentd --config regentd.yaml
