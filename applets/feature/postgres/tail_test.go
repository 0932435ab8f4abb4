package postgres

import "testing"

func TestReadTail(t *testing.T) {
	t.Parallel()
	// s is a shutdown checkpoint, o an online one, and c a commit. | is the fork, and ! a fork inside a record. w ends
	// a segment, and x removes the present one.
	for records, want := range map[string]walTail{
		"oc|cc": tailOfCluster, "oc|cocwcs": tailOfCluster, "s|cc": tailOfCluster, "|sc": tailOfCluster,
		"oc|csos": tailOfCluster, "ow|c": tailOfCluster, "oscc|c": tailOfCluster,
		"oc|csc": tailForeign, "ocs|c": tailForeign, "oc|sowoc": tailForeign, "|ocsc": tailForeign,
		"oc!cc": tailUnknown, "oc!": tailUnknown, "oc|wswxc": tailUnknown, "owc|swxc": tailUnknown,
	} {
		w, fork := newTestWAL().promote(), lsn(0)
		for _, letter := range records {
			switch letter {
			case 'c':
				w.addOf(transactionManager, 700, 0)
			case '|':
				fork = w.end()
			case '!':
				fork = w.end() - recordAlignment
			case 'x':
				delete(w.files, "pg_wal/"+w.history.walFile(w.previous, smallSegment))
			default:
				w.add(96, map[rune]byte{'s': walShutdown, 'o': 0x10, 'w': walSwitch}[letter])
			}
		}
		own := walExtent{walFormat: smallFormat, history: w.history, stop: w.previous + recordHeader}
		if got, err := readTail(w.files, own, fork); got != want || err != nil {
			t.Errorf("%s: %v, %v; want %v", records, got, err, want)
		}
	}
}

func TestEndedByPromotion(t *testing.T) {
	t.Parallel()
	const file = "2\t0/30\tno recovery target specified\n\n10\t0/40\tbefore 2026-01-01\n\n" +
		"11\t0/50\tno recovery target specified\n"
	for id, want := range map[uint64]bool{1: false, 2: true, 10: false, 11: true, 12: false} {
		if endedByPromotion(file, id) != want {
			t.Errorf("timeline %d: want %v", id, want)
		}
	}
}
