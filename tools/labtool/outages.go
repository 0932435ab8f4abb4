// This file measures outages as a client sees them. fetch logs a line "call N TIME" for each request, and a line
// "ok N TIME STATUS" for each good answer. "labtool write" logs its writes to a database in the same format, so both
// share readHistory and its terms: a swap is one request, and its field previous is the last word of its "ok" line.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"time"
)

const (
	// fetchPace is the time between two requests.
	fetchPace = 10 * time.Millisecond
	// requestLimit is the time after which a request counts as lost, even if it is answered later.
	requestLimit = 250 * time.Millisecond
)

// fetch asks for a page over a new connection each time, until the process is ended. It appends its log to file.
func fetch(file, url string) error {
	log, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	// A dial outlives its request. Without a limit of their own, thousands would arrive together after an outage.
	dialer := net.Dialer{Timeout: requestLimit}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dialer.DialContext}
	client := http.Client{Timeout: requestLimit, Transport: transport}
	get := func(request int) {
		r, err := client.Get(url)
		if err != nil {
			return
		}
		r.Body.Close()
		if r.StatusCode == http.StatusOK {
			fmt.Fprintln(log, "ok", request, time.Now().UnixMicro(), r.StatusCode)
		}
	}
	for request, tick := 1, time.Tick(fetchPace); ; request++ {
		_, err := fmt.Fprintln(log, "call", request, time.Now().UnixMicro())
		if err != nil {
			return err
		}
		go get(request) // a request that nobody hears must not hold up the next one
		<-tick
	}
}

// An outage lasts from the last answer before a lost request to the first answer after it. Times are microseconds
// since 1970.
type outage struct{ from, to int64 }

func (o outage) seconds() float64 { return float64(o.to-o.from) / 1e6 }

// outages lists the outages that ended after since. They do not overlap.
func (h history) outages(since int64) (all []outage) {
	var lastAnswer int64 // It is 0 until the first answer, and no outage begins before that.
	lost := false
	byCall := func(a, b swap) int { return cmp.Compare(a.called, b.called) }
	for _, s := range slices.SortedFunc(maps.Values(h.all), byCall) {
		if s.previous == "" { // The request got no answer.
			lost = lastAnswer != 0
			continue
		}
		late := lastAnswer != 0 && s.answer-s.called > requestLimit.Microseconds()
		interrupted := lost || late
		if interrupted && s.answer > max(lastAnswer, since) {
			all = append(all, outage{lastAnswer, s.answer})
		}
		lastAnswer, lost = max(lastAnswer, s.answer), false
	}
	return all
}

// printOutages prints "SECONDS s in N outages", and then the start and the length of each. since is in seconds since
// 1970. An outage that has not ended does not count, so the caller must have seen an answer at the end.
func printOutages(file, since string) error {
	seconds, err := strconv.ParseFloat(since, 64)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	h, err := readHistory(string(text))
	if err != nil {
		return err
	}
	all, sum, each := h.outages(int64(seconds*1e6)), 0.0, ""
	for _, o := range all {
		sum += o.seconds()
		each += fmt.Sprintf(", %.3f s from %s", o.seconds(), time.UnixMicro(o.from).Format("15:04:05.000"))
	}
	fmt.Printf("%.3f s in %d outages%s\n", sum, len(all), each)
	return nil
}
