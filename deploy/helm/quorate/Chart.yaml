apiVersion: v2
name: quorate
description: A Raft cluster with etcd's API that replaces lost members automatically
version: 0.10.0
appVersion: 0.10.0
