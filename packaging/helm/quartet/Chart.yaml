apiVersion: v2
name: quartet
description: A distributed, Redis-compatible key-value store with a consistency level for every request
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.27.0-0"
keywords: [redis, key-value, raft, database]
