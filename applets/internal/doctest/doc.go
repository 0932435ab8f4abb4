// Package doctest has only tests. They compare the README, the guides and the manual pages with the program, run
// their examples, and check their links.
package doctest
