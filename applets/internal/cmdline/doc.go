// Package cmdline has what commands share to read their arguments, report
// mistakes and print results.
package cmdline
