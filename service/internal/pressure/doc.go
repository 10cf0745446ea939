// Package pressure has only tests. They run the real server on Linux, press on its limits, and watch
// its memory. With -scale long the server has its default budgets, in a cgroup of 512 MiB:
//
//	go test ./internal/pressure -v -scale long -run Stalled
//	go test ./internal/pressure -v -scale long -run Limit
//	go test ./internal/pressure -v -scale long -run Cores
//
// If a test cannot make a cgroup, it says so. It always checks the peak of the resident memory.
package pressure
