// Package sysmon keeps the monitor thread of Go's runtime asleep during a run of a simulation. It
// is for tests, and works only on Linux.
//
// That thread preempts a goroutine after 10 ms of real time, which changes the order of the
// goroutines. A busy machine makes that frequent. Go has no setting against it. But once
// all goroutines are blocked, the thread sleeps until the next real timer, for at most a minute. A
// system call or a garbage collection wakes it early, and the network poller does not. So a run
// begins with an event of the poller, and makes only raw system calls, which the runtime does not see.
//
// Go does not promise this. So [Monitor.HasSlept] asks the kernel whether the thread has really slept.
package sysmon
