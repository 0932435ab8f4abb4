# shellcheck shell=bash
# Sourced after case.sh by the cases that need a watchdog in containers.

# watchdogs gives each machine a /dev/watchdog that resets it. Call it before "machines".
watchdogs() { export LAB_WATCHDOG=1; }
