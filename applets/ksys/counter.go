// This file stores the long-running monitor's counts. Without them it could not tell how long a daemon has been
// silent, so they go to SpareDir while the state directory takes no writes. A file there is always the newer one.

package ksys

import (
	"time"

	"github.com/haobox/haobox/platform"
)

// counter returns what the last call of the long-running monitor has saved. If that cannot be read, it starts over.
func (s *Script) counter() Counter {
	data, _, err := s.Spare.Read(CounterFile)
	if err != nil {
		data, _, err = s.Store.Read(CounterFile)
	}
	if err != nil {
		return Counter{}
	}
	return ParseCounter(data)
}

// saveCounter writes the counts. After an error it leaves none, where it can, because that is better than old ones.
func (s *Script) saveCounter(c Counter) error {
	err := s.Store.Replace(CounterFile, c.Encode())
	if err != nil {
		s.logError(err)
		s.remove(CounterFile)
		if s.Spare.Replace(CounterFile, c.Encode()) == nil {
			return nil
		}
	}
	_ = s.Spare.Remove(CounterFile) // There is normally no such file.
	return err
}

// resetCounter forgets what the monitor knew about the previous daemon, and sets Counter.Loaded. It keeps the fact
// that the monitor has reported a failure, because PowerHA remembers that too, and the number of hangs.
func (s *Script) resetCounter(loaded string) {
	old := s.counter()
	kept := Counter{Hangs: old.Hangs, Loaded: loaded}
	if old.Verdict == "FAIL" {
		kept.Verdict = old.Verdict
	}
	_ = s.saveCounter(kept) // It logs its error, and the script can do without the counts.
}

// Spare is the part of a Store that the counts need.
type Spare interface {
	Read(name string) (data []byte, changed time.Time, err error)
	Replace(name string, data []byte) error
	Remove(name string) error
}

// spareDir is SpareDir, which only the first write creates.
type spareDir struct {
	files platform.FS
	open  func(path string) (Store, error)
}

func (d spareDir) existing() Store {
	if _, err := d.files.Stat(SpareDir); err != nil {
		return unusableStore{err}
	}
	return d.created()
}

func (d spareDir) created() Store {
	store, err := d.open(d.files.Path(SpareDir))
	if err != nil {
		return unusableStore{err}
	}
	return store
}

func (d spareDir) Read(name string) ([]byte, time.Time, error) { return d.existing().Read(name) }
func (d spareDir) Replace(name string, data []byte) error      { return d.created().Replace(name, data) }
func (d spareDir) Remove(name string) error                    { return d.existing().Remove(name) }
