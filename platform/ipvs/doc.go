// Package ipvs changes the tables of the kernel's IP Virtual Server, and runs its sync daemons.
//
// github.com/moby/ipvs does most of the work. This package sends two kinds of messages itself, because version 1.1.0
// has no commands for the daemons, and reads every weight as 0 on a big-endian machine.
package ipvs
