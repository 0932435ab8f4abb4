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
      - applets/mkqdisk/**
      - internal/**/machine/**
      - internal/**/*wire.go
      - internal/admin/node/install/**
      - internal/cluster/codec/**
      - internal/console/**
      - internal/daemon/**
      - internal/hypervisor/zvm/smapi/**
      - internal/quorumdisk/**
      - internal/services/agents/**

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
