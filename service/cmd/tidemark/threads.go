package main

import (
	"os"
	"runtime"
)

// A thread that waits for the disk counts against GOMAXPROCS until the runtime notices. So a few syncs can leave a small
// machine idle while requests wait. Spare threads take up that time.
const (
	spareThreads = 2
	smallMachine = 4 // cores
)

// addThreads raises GOMAXPROCS on a small machine, unless the user has set it.
func addThreads() {
	if os.Getenv("GOMAXPROCS") == "" && wantsSpareThreads(runtime.NumCPU(), runtime.GOMAXPROCS(0)) {
		runtime.GOMAXPROCS(runtime.NumCPU() + spareThreads)
	}
}

// wantsSpareThreads takes the number of threads that Go has chosen. If that is below the cores, a container has a quota,
// and more threads would use it up early. A single core loses more by the switches than it gains.
func wantsSpareThreads(cores, threads int) bool {
	return threads == cores && cores > 1 && cores <= smallMachine
}
