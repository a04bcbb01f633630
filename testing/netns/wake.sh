#!/bin/sh
# How long a pair takes to write again after a cut of 40 s that nobody could claim, since the arbiter
# was away too; with agents and without. Needs root.
#
#   testing/netns/wake.sh [ROUNDS=1]
cd "$(dirname "$0")/../.." || exit
exec go run ./testing/bench/experiment/cmd --only baselines --cases '*-cut-40s' --runs "${1:-1}"
