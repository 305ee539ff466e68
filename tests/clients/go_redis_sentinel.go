// A queue through go-redis in Sentinel mode. It pauses halfway, while run_go.py kills its node.
//
// The arguments are the number of jobs, the database, and the addresses of the sentinels.
// With QUEUE_CA, a CA file, it uses TLS. With QUEUE_USER and QUEUE_PASSWORD, it logs in.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

// Only a hang reaches this limit.
const limit = 120 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// retry repeats a command until it succeeds, as applications do during a failover.
func retry(command func() redis.Cmder) {
	for err := command().Err(); err != nil; err = command().Err() {
		log.Print("retrying: ", err)
		time.Sleep(50 * time.Millisecond)
	}
}

// trusting returns the TLS settings for a CA file, or nil without one.
func trusting(caFile string) *tls.Config {
	if caFile == "" {
		return nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must(os.ReadFile(caFile))) {
		log.Fatal("no certificate in ", caFile)
	}
	return &tls.Config{RootCAs: roots}
}

func main() {
	time.AfterFunc(limit, func() { log.Fatal("timed out") })
	ctx := context.Background()
	jobs := must(strconv.Atoi(os.Args[1]))
	user, password := os.Getenv("QUEUE_USER"), os.Getenv("QUEUE_PASSWORD")
	queue := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:       "mymaster",
		DB:               must(strconv.Atoi(os.Args[2])),
		SentinelAddrs:    os.Args[3:],
		TLSConfig:        trusting(os.Getenv("QUEUE_CA")),
		Username:         user,
		Password:         password,
		SentinelUsername: user,
		SentinelPassword: password,
	})
	defer queue.Close()

	// This worker is blocked when its node dies.
	woken := make(chan struct{})
	go func() {
		retry(func() redis.Cmder { return queue.BLMove(ctx, "idle", "idle", "LEFT", "RIGHT", 0) })
		close(woken)
	}()

	take := func() redis.Cmder { return queue.LMove(ctx, "waiting", "taken", "LEFT", "RIGHT") }
	for job := 0; job < jobs; job++ {
		if job == jobs/2 {
			fmt.Println(must(queue.ClientInfo(ctx).Result()).LAddr)
			must(fmt.Scanln())
		}
		retry(func() redis.Cmder { return queue.RPush(ctx, "waiting", job) })
		// The consumer is slower, so both lists hold jobs when the node dies.
		if job%2 == 1 {
			retry(take)
		}
	}
	for take().Err() != redis.Nil {
	}
	retry(func() redis.Cmder { return queue.RPush(ctx, "idle", "wake up") })
	<-woken
}
