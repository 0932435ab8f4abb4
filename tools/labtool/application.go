// This file is a small web application for the lab. A test makes it misbehave by writing an "order" into a file.

package main

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// speaksHTTP says that the lab's servers are web applications, and that its client asks them for a page.
var speaksHTTP = os.Getenv("LAB_HTTP") != ""

const (
	// applications is the folder that these servers share with the lab.
	applications = "/lab/http"
	// orderInterval is the time between two looks for an order.
	orderInterval = 200 * time.Millisecond
	// warmUp and lifetime are the times of the orders "warm-up" and "crash".
	warmUp, lifetime = 4 * time.Second, 3 * time.Second
)

// serveHTTP serves the application called name on the machine host. It adds name to the file "starts", unless
// LAB_ALONE says that no cluster manages it. Each good answer names the machine in the header Server. It obeys the
// order in the file NAME.MACHINE, or else NAME:
//
//	hang [UNIXMILLI]   accept connections, and answer none; with a time, only if this process was started before it
//	error              answer 503
//	warm-up            answer 503 for the first seconds
//	crash              exit, except in the first seconds
//	db-down            answer 503 for the page /ready; a new process exits
//	db-stall           do not answer for the page /ready; a new process answers nothing
func serveHTTP(l net.Listener, name, host string) error {
	began := time.Now()
	starts, err := os.OpenFile(applications+"/starts", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	if os.Getenv("LAB_ALONE") == "" {
		fmt.Fprintln(starts, name)
	}
	starts.Close()
	var hangs, fails, dbDown, dbStalls atomic.Bool
	obey := func() {
		order, arg, _ := strings.Cut(cmp.Or(read(applications, name+"."+host), read(applications, name)), " ")
		before, _ := strconv.ParseInt(arg, 10, 64) // Only the order "hang" may have this argument.
		oldProcess := arg == "" || began.UnixMilli() < before
		hangs.Store(order == "hang" && oldProcess)
		warmingUp := order == "warm-up" && time.Since(began) < warmUp
		fails.Store(order == "error" || warmingUp)
		dbDown.Store(order == "db-down")
		dbStalls.Store(order == "db-stall")
		if order == "crash" && time.Since(began) > lifetime {
			os.Exit(1)
		}
	}
	obey()
	go func() { // It runs until the process exits.
		for range time.Tick(orderInterval) {
			obey()
		}
	}()
	// A new process needs its database before it serves anything.
	for dbStalls.Load() {
		time.Sleep(orderInterval)
	}
	if dbDown.Load() {
		return errors.New("cannot connect to the database")
	}
	return http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		needsDB := r.URL.Path == "/ready"
		for hangs.Load() || (needsDB && dbStalls.Load()) {
			if r.Context().Err() != nil {
				break
			}
			time.Sleep(orderInterval)
		}
		lacksDB := needsDB && dbDown.Load()
		if fails.Load() || lacksDB {
			http.Error(w, "the backend is down", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Server", host)
	}))
}

// askHTTP returns the machine that serves the page, or "".
func askHTTP(c net.Conn) string {
	fmt.Fprint(c, "GET / HTTP/1.0\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	return answer.Header.Get("Server")
}
