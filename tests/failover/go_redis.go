// The go-redis client of run.py. The arguments are the addresses.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	// Zero stands for the defaults.
	var timeout time.Duration
	if os.Getenv("TIMEOUTS") != "" {
		timeout = time.Second
	}
	options := redis.UniversalOptions{Addrs: os.Args[1:], DialTimeout: 10 * timeout, ReadTimeout: timeout}
	if os.Getenv("MODE") == "sentinel" {
		options.MasterName = "mymaster"
	}
	client := redis.NewUniversalClient(&options)
	for number := 0; ; number++ {
		key := fmt.Sprintf("go-%s:%d", os.Getenv("MODE"), number%8)
		if err := client.Incr(context.Background(), key).Err(); err != nil {
			log.Print(err)
		} else {
			fmt.Println("ok incr")
		}
		time.Sleep(200 * time.Millisecond)
	}
}
