#!/bin/sh
# Runs a command beside three machines, cp1 to cp3: network namespaces that a switch connects. Started by launch.mjs in
# namespaces of its own, with which everything here ends.
set -e
# `ip netns` keeps its files there.
mount -t tmpfs run /run
ip link set lo up
ip link add switch type bridge
ip address add 192.0.2.254/24 dev switch
ip link set switch up
for i in 1 2 3; do
  ip netns add "cp$i"
  ip link add "to-cp$i" master switch up type veth peer name eth0 netns "cp$i"
  ip -n "cp$i" link set lo up
  ip -n "cp$i" address add "192.0.2.$i/24" dev eth0
  ip -n "cp$i" link set eth0 up
done
exec "$@"
