// Package zvmdriver is what fenced and haobox do with z/VM without running a fence agent. It is the only part of
// fence_zvm that knows them, and cluster.conf.
//
//	driver.go  tries a password with one login, and inspects the servers
//	watcher.go turns z/VM's events into reports for fenced; listen.go keeps the subscription
//	moves.go   follows the relocations of guests
//	site.go    serves "haobox init" and luci's forms
//	examine.go has the checks of "haobox doctor"
package zvmdriver
