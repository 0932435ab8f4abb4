package: apiclient
output: generated_test.go
generate:
  models: true
  client: true
output-options:
  response-type-suffix: Reply
