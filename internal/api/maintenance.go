package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/internal/util/phrase"
)

// Maintenance is the body of POST /v1/disarm, of both rgmanager and fenced. In maintenance mode, nothing is done
// about failures.
type Maintenance struct {
	// Seconds is how long the cluster stays in maintenance mode. 0 ends it.
	Seconds int `json:"seconds"`
	// By says who wants it, and why.
	By string `json:"by"`
}

const (
	// MaxMaintenance is the longest time in maintenance mode. Our choice: what is forgotten for a week should end by
	// itself.
	MaxMaintenance = 7 * 24 * time.Hour
	// maxBy bounds Maintenance.By to what the messages between fence daemons can hold, in bytes.
	maxBy = 250
)

// Check returns what is wrong with the values, or nil.
func (d Maintenance) Check() error {
	if d.Seconds < 0 || d.Seconds > int(MaxMaintenance/time.Second) {
		return fmt.Errorf("maintenance mode cannot last %d s: the maximum is %v", d.Seconds,
			phrase.Duration(MaxMaintenance))
	}
	if len(d.By) > maxBy || strings.ContainsFunc(d.By, unicode.IsControl) {
		return fmt.Errorf("user name and reason must be at most %d printable characters", maxBy)
	}
	return nil
}

// SetMaintenance begins or ends maintenance mode in both rgmanager and fenced. Fencing stops last and resumes first,
// so that no service waits for a node that nobody fences:
//
//   - To begin, it tells rgmanager and then fenced. If fenced fails, rgmanager leaves maintenance mode again.
//   - To end, it tells fenced and then rgmanager, even if fenced has failed.
//   - During an adoption of another cluster's services, it always tells rgmanager first, which may refuse.
//
// unsaved has the Answer.Unsaved of each daemon that has taken the decision but could not save it. err has one line
// for each step that has failed.
func (c Client) SetMaintenance(ctx context.Context, d Maintenance) (unsaved []string, err error) {
	note := func(a Answer) {
		if a.Unsaved != "" {
			unsaved = append(unsaved, a.Unsaved)
		}
	}
	tellRGManager := func(d Maintenance) error {
		a, err := SetServicesMaintenance.Call(ctx, c, d)
		if err != nil {
			return fmt.Errorf("tell rgmanager: %w", err)
		}
		if a.Code != ResultOK {
			return fmt.Errorf("rgmanager: %s", a.Refusal())
		}
		note(a)
		return nil
	}
	tellFenced := func() error {
		a, err := SetFencingMaintenance.Call(ctx, c, d)
		if err != nil {
			return fmt.Errorf("tell fenced: %w", err)
		}
		note(a)
		return nil
	}
	if c.adopting(ctx) {
		err = tellRGManager(d) // Only rgmanager knows whether an adoption may end.
		if err == nil {
			err = tellFenced()
		}
		return unsaved, err
	}
	if d.Seconds == 0 {
		ofFenced := tellFenced()
		err = errors.Join(ofFenced, tellRGManager(d))
		return unsaved, err
	}
	if err := tellRGManager(d); err != nil {
		return nil, err
	}
	if err := tellFenced(); err != nil {
		return nil, errors.Join(err, tellRGManager(Maintenance{}))
	}
	return unsaved, nil
}
