apiVersion: v2
name: quorate
description: A Raft cluster with etcd's API that replaces lost members automatically
version: 0.9.0
appVersion: 0.9.0
