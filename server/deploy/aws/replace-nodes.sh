#!/usr/bin/env bash
# Replaces the instances of a cluster one at a time, so that they use the current launch templates.
# It terminates an instance only if the quorum does not depend on it. Run one copy at a time.
#
# Requires the AWS CLI, with credentials and a region. TIMEOUT limits each wait (default: 900 seconds).
set -euo pipefail

fail() {
	echo "error: $*" >&2
	exit 1
}

[[ $# -gt 0 && $1 != -* ]] || fail "usage: replace-nodes.sh CLUSTER [NODE...]"
cluster=$1 timeout=${TIMEOUT:-900} settle=${SETTLE:-60}
shift
target_group=$(aws elbv2 describe-target-groups --names "$cluster" --query 'TargetGroups[0].TargetGroupArn' --output text)

# Sets $status to one line for each node: NODE INSTANCE ready|unready.
refresh() {
	local groups healthy
	groups=$(aws autoscaling describe-auto-scaling-groups --filters "Name=tag:holdfast:cluster,Values=$cluster" --output text \
		--query "AutoScalingGroups[].[AutoScalingGroupName, Tags[?Key=='holdfast:address'] | [0].Value,
			Instances[?LifecycleState=='InService' && HealthStatus=='Healthy'] | [0].InstanceId]")
	[[ -n $groups ]] || fail "cluster $cluster has no Auto Scaling groups"
	healthy=$(aws elbv2 describe-target-health --target-group-arn "$target_group" --output text \
		--query "join(',', TargetHealthDescriptions[?TargetHealth.State=='healthy'].Target.Id)")
	status=$(sort <<< "$groups" | while read -r group address instance; do
		state=unready
		if [[ $instance != None && ,$healthy, == *,$address,* ]]; then state=ready; fi
		echo "${group##*-} $instance $state"
	done)
}

# wait_until DESCRIPTION CHECK
wait_until() {
	local deadline=$((SECONDS + timeout))
	while true; do
		refresh
		if "$2"; then return; fi
		((SECONDS < deadline)) || fail "timed out after $timeout s waiting until $1:"$'\n'"$status"
		sleep 5
	done
}

instance() { awk -v node="$node" '$1 == node { print $2 }' <<< "$status"; }
others_are_ready() { awk -v node="$node" '$1 != node && $3 != "ready" { exit 1 }' <<< "$status"; }
has_new_instance() { [[ $(instance) != "$old" && $(instance) != None ]]; }
is_ready() { grep -q "^$node .* ready$" <<< "$status"; }

# Ready nodes are not enough, because removed ones count as voters for a while. Nodes publish this every minute.
has_spare_voter() {
	[[ $(aws cloudwatch get-metric-statistics --namespace Holdfast --metric-name FailureTolerance \
		--dimensions "Name=Cluster,Value=$cluster" --start-time "$since" --end-time "$((since + timeout + 120))" \
		--period 60 --statistics Minimum --query 'sort_by(Datapoints, &Timestamp)[-1].Minimum' --output text) == [1-9]* ]]
}

can_spare_node() {
	if is_ready; then
		others_are_ready && has_spare_voter
	else # it may still be voting, unless there is no quorum
		awk '$3 == "ready" { ready++ } END { exit !(ready == 0 || 2 * ready > NR) }' <<< "$status"
	fi
}

refresh
nodes=${*:-$(cut -d ' ' -f 1 <<< "$status")}
for node in $nodes; do
	[[ -n $(instance) ]] || fail "cluster $cluster has no node $node"
done
for node in $nodes; do
	since=$(($(date +%s) + settle)) # CloudWatch rounds this down to a minute
	wait_until "all nodes other than $node are ready and report a spare voter" can_spare_node
	old=$(instance)
	[[ $old != None ]] || fail "$node has no instance in service; see the activity of Auto Scaling group $cluster-$node"
	echo "$node: terminating $old"
	aws autoscaling terminate-instance-in-auto-scaling-group --instance-id "$old" --no-should-decrement-desired-capacity > /dev/null
	wait_until "$node has a new instance" has_new_instance
	# The old instance has released the address, but it takes two failed checks to lose its healthy state.
	sleep "$settle"
	wait_until "$node is ready" is_ready
	echo "$node: $(instance) is ready"
done
