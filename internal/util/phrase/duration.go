package phrase

import (
	"fmt"
	"time"
)

const day = 24 * time.Hour

// Duration formats a duration for people, rounded to at most two units: "200 ms", "1.5 s", "90 s", "10 min",
// "2 h 5 min", "3 days". A caller that wants less precision rounds first.
func Duration(d time.Duration) string {
	// Each case compares the rounded value, so that 999.9 ms becomes "1 s" and not "1000 ms".
	switch {
	case d < 0:
		return "-" + Duration(d.Abs())
	case d == 0:
		return "0 s"
	case d < time.Millisecond:
		return fmt.Sprintf("%.2g ms", d.Seconds()*1000)
	case d.Round(time.Millisecond) < time.Second:
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	case d.Round(10*time.Millisecond) < 2*time.Minute:
		return fmt.Sprintf("%.5g s", d.Round(10*time.Millisecond).Seconds()) // "119.99" has five digits.
	case d.Round(time.Second) < time.Hour:
		d = d.Round(time.Second)
		return fmt.Sprintf("%d min", d/time.Minute) + remainder(int(d%time.Minute/time.Second), "s")
	case d.Round(time.Minute) < 2*day:
		d = d.Round(time.Minute)
		return fmt.Sprintf("%d h", d/time.Hour) + remainder(int(d%time.Hour/time.Minute), "min")
	}
	d = d.Round(time.Hour)
	return fmt.Sprintf("%d days", d/day) + remainder(int(d%day/time.Hour), "h")
}

// remainder formats the smaller unit of a duration, or returns "" if there is none.
func remainder(n int, unit string) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" %d %s", n, unit)
}
