package api

// ModclusterdSocket is where a client on this node writes "GET" and gets the status document of modclusterd.
const ModclusterdSocket = "/var/run/clumond.sock"
