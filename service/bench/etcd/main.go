// Etcd runs one embedded member of an etcd cluster, for "go run ./bench -cluster". It is a module
// of its own, so that the service does not depend on etcd's server.
//
//	etcd NAME CLIENTURL NAME=PEERURL,...
//
// It keeps its files in the directory "data", and prints CLIENTURL once it listens there.
package main

import (
	"fmt"
	"log"
	"net/url"
	"os"
	"os/signal"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/embed"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: etcd NAME CLIENTURL NAME=PEERURL,...")
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func run(name, address, members string) error {
	clients, err := url.Parse(address)
	if err != nil {
		return err
	}
	peers, err := types.NewURLsMap(members)
	if err != nil {
		return err
	}
	c := embed.NewConfig()
	c.Name, c.Dir, c.InitialCluster, c.LogLevel = name, "data", members, "fatal"
	c.ListenPeerUrls, c.AdvertisePeerUrls = peers[name], peers[name]
	c.ListenClientUrls, c.AdvertiseClientUrls = []url.URL{*clients}, []url.URL{*clients}
	// Without a listener of its own for HTTP, etcd would have to tell gRPC from HTTP on one port.
	c.ListenClientHttpUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}

	interrupt := make(chan os.Signal, 1)
	signal.Notify(interrupt, os.Interrupt)
	member, err := embed.StartEtcd(c)
	if err != nil {
		return err
	}
	defer member.Close()
	fmt.Println(address)
	select {
	case <-interrupt:
		return nil
	case err := <-member.Err():
		return err
	}
}
