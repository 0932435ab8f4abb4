//go:build browser

package browser

// These are parts of TestManual.

// failToCreate has a folder where cluster.conf should go.
func (u *user) failToCreate() {
	u.shell("CNODE3", "mkdir /etc/cluster/cluster.conf")
	u.click("All Clusters", "Create a Cluster")
	u.fill("Cluster Name", "SPARE", "Node 1 > Node Name", "CNODE3", "Node 1 > Password", u.password)
	u.click("Create Cluster", "Trust and Continue")
	u.see("Failed while joining the cluster.*Try Again")
	u.examine("Nodes after a failed Create")
	u.click("Change the Inputs", "Change Names or Nodes")
	u.shell("CNODE3", "rmdir /etc/cluster/cluster.conf")
	u.click("Give Up and Clean Up")
	u.see("no longer manages SPARE.*Create New Cluster")
}

func (u *user) maintain() {
	u.click("ZCLUSTER", "Maintenance Mode")
	u.fill("Reason", "new switch")
	u.click("Start Maintenance")
	u.see("What Needs You.*new switch")
	u.examine("Overview in maintenance mode")
	u.click("End Maintenance", "Support Report", "Config", "History", "Upload", "Cancel", "Alerts", "Add an Alert")
	u.fill("Receiver", "Program")
	u.click("Continue")
	u.fill("Name", "pager", "Full Path to Program", "/bin/true")
	u.click("Submit")
	u.apply()
	u.click("Config", "Alerts", "Send a Test")
	u.see("The test was delivered from CNODE1, CNODE2")
	u.examine("Alerts after a test")
}

// drill only moves the service, because the next part has a node fenced.
func (u *user) drill() {
	u.click("Status", "Drills", "Run a Drill", "Show the Plan")
	u.see(`Fence CNODE\d.*Type CNODE\d to confirm`)
	u.open(u.luci + "/cluster/ZCLUSTER/drill?step=move")
	u.click("Show the Plan", "Run the Drill")
	u.see("Move Passed.*It passed")
	u.examine("Drills with results")
	u.do("idle")
}
