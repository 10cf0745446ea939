// Package arch tests the structure of this module. It has no other code.
//
// The rules are two tables in arch_test.go. The first one, diagram, lists each package with the
// packages of this module that it may import. The second one, restricted, lists the packages that
// may use the operating system, the dependencies, and parts of the standard library such as unsafe.
// A new package needs a row in diagram.
//
// The test also wants package comments, meaningful names, typed atomics, and tests that do not
// sleep. It reads all Go files of the module, whatever their build constraints, except for testdata
// directories and nested modules.
//
// The layers on the log must not reach into it: see layers_test.go. Imports run one way from folder to folder: see
// folders_test.go.
//
// Only the packages segment and recovery may judge the end of a segment: see judge_test.go.
//
// A program links only the parts of the log that it uses: see guest_test.go.
//
// The adapters and the service have rules of their own, in adapter_test.go and service_test.go.
package arch
