package main

import (
	"cmp"
	"slices"
	"strings"
)

// sameFile is how much a clue counts that concerns another function of the mutant's file.
const sameFile = 0.05

// ranking guesses which tests are about which function of one file. Hundreds of tests may pass through
// a function, but few of them look at what it does. A test is probably one of those if it has
// killed a mutant there, or if it reaches mutants there that few other tests reach.
type ranking map[clue]float64

// clue names a test and a function. The empty function stands for the whole file.
type clue struct {
	test     *test
	function string
}

func newRanking(f *file, tests []*test) ranking {
	r := ranking{}
	for _, m := range f.mutants {
		all := reaching(tests, m)
		for _, x := range all {
			r.add(x, m, 1/float64(len(all)))
		}
	}
	return r
}

// reaching returns the tests that run the code of a mutant.
func reaching(tests []*test, m *mutant) []*test {
	return slices.DeleteFunc(slices.Clone(tests), func(x *test) bool { return !x.reaches[m.id] })
}

// functionName returns the function that a mutant is in. Its key has the form "FUNCTION: CHANGE".
func functionName(m *mutant) string {
	name, _, _ := strings.Cut(m.key, ": ")
	return name
}

// add notes a clue that x is about the code around m. The tests that merely reach a mutant share a weight of 1. For a
// kill, the caller passes the number of tests that it took to find x, so that a test that sees what the others miss
// moves to the front.
func (r ranking) add(x *test, m *mutant, weight float64) {
	function := functionName(m)
	r[clue{x, function}] += weight
	r[clue{x, ""}] += weight * sameFile
}

// sort puts those tests first that promise most for their processor time.
func (r ranking) sort(tests []*test, m *mutant) {
	function := functionName(m)
	score := make(map[*test]float64, len(tests))
	for _, x := range tests {
		score[x] = (r[clue{x, function}] + r[clue{x, ""}]) / float64(x.cpu+1) // x.cpu may be 0.
	}
	slices.SortStableFunc(tests, func(a, b *test) int { return cmp.Compare(score[b], score[a]) })
}
