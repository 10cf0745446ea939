// Faults runs a cluster of "tidemark serve" processes under load, breaks it, and checks the
// history. Run it as root on Linux, in the directory service:
//
//	go run ./faults -row 3
//	go run ./faults -row all
//	go run ./faults -smoke
//	go run ./faults -row all -partitions 50
//	go run ./faults -row upgrade -old PROGRAM
//
// A row is one scenario, and a bar is a pass mark in it. The file docs/testing/faults.md of the
// repository describes them. The exit code is 1 if a row fails, and 2 if the rig cannot run.
//
// # Where things are
//
//	main.go     the flags, and the namespaces of a row
//	rows.go     the table, and the rows about processes and networks; rowsdisk.go, rowsmembers.go,
//	            rowslogs.go, rowslinks.go, rowsroom.go and rowsoperator.go have the others
//	rig.go      what all rows share: bars, waiting, and the command
//	member.go   starts and stops the servers
//	network.go  cuts links; disk.go slows, fails and damages disks
//	load.go     the clients; figures.go measures their history
//	verdict.go  the checks at the end of each row
package main
