# tests/endurance: the stage `endurance` of contrib/check. `make check` omits it.
EXTRA_DIST += \
	tests/endurance/README.md \
	tests/endurance/apps/checkout.py \
	tests/endurance/apps/pager.py \
	tests/endurance/apps/payments.py \
	tests/endurance/apps/scanner.py \
	tests/endurance/apps/visitors.py \
	tests/endurance/apps/web.py \
	tests/endurance/data/LICENSE \
	tests/endurance/data/load.csv \
	tests/endurance/events.py \
	tests/endurance/history.py \
	tests/endurance/record.py \
	tests/endurance/shop.py \
	tests/endurance/test_review.py
