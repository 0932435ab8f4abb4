# Runs "make nightly" at once when a push changes what it covers. GitHub ignores the paths for a tag, so each release gets it too.
name: second-tier

on:
  push:
    paths:
      - Makefile
      - go.mod
      - conf/openapi.json
      - packaging/**
      - platform/**
      - tools/**
      - applets/luci/**
      - applets/qdiskd/**
      - applets/**/*wire.go
      - internal/**/*wire.go
      - applets/haobox/node/install/**
      - internal/cluster/codec/**
      - applets/ricci/**
      - internal/daemon/**
      - applets/fence_zvm/smapi/**
      - applets/rgmanager/agents/**

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  nightly:
    uses: ./.github/workflows/cleanroom.yml
    with:
      target: nightly
