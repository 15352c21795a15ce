apiVersion: v2
name: quorate
description: An etcd cluster of quorate members that find, join and leave each other by themselves
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: '>=1.25.0-0'
