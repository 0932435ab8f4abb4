// Package parallel runs calls at the same time.
package parallel

import "sync"

// Run calls f(0) to f(n-1), each in a goroutine, and waits for all of them. It returns their errors by index, with
// nil for each call that has succeeded.
func Run(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = f(i) })
	}
	all.Wait()
	return errs
}
