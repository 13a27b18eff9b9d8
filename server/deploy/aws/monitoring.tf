locals {
  log_group     = "/holdfast/${var.name}"
  log_group_arn = "arn:${local.partition}:logs:${local.region}:${local.account}:log-group:${local.log_group}"

  # node/monitor.sh publishes these metrics every minute. An alarm has a lower or an upper limit, and
  # applies to the worst node unless it names a statistic.
  alarms = {
    quorum-lost          = { metric = "Ready", min = 1, minutes = 2, statistic = "Maximum", missing = "breaching", text = "No node reports that it is ready." }
    no-failure-tolerance = { metric = "FailureTolerance", min = 1, minutes = 10, text = "One more failure would stop the cluster." }
    state-diverged       = { metric = "StateHashMismatches", max = 0, minutes = 1, text = "The state of two nodes differed." }
    memory-high          = { metric = "MemoryUsage", max = 0.7, minutes = 10, text = "A node uses over 70% of its memory limit." }
    disk-low             = { metric = "DiskAvailable", min = 0.15, minutes = 5, text = "A data volume has less than 15% free." }
    backup-failing       = { metric = "BackupFailing", max = 0, minutes = 5, text = "The leader cannot write backups." }
    archive-lagging      = { metric = "ArchiveLagSeconds", max = 120, minutes = 2, text = "The log archive is over 2 minutes behind." }
    audit-failing        = { metric = "AuditFailing", max = 0, minutes = 1, text = "A node cannot write its audit log." }
    certificate-expiring = { metric = "CertificateDays", min = 14, minutes = 5, text = "A node has failed to renew its certificate." }
    ca-expiring          = { metric = "CADays", min = 60, minutes = 5, text = "A CA expires within 60 days." }
  }
}

resource "aws_cloudwatch_log_group" "this" {
  name              = local.log_group
  retention_in_days = var.log_retention_days
  kms_key_id        = aws_kms_key.this.arn
  tags              = local.tags
}

resource "aws_cloudwatch_metric_alarm" "server" {
  for_each            = local.alarms
  alarm_name          = "${var.name}-${each.key}"
  alarm_description   = "${each.value.text} Run holdfast cluster doctor, and see docs/guides/runbooks.md."
  namespace           = "Holdfast"
  metric_name         = each.value.metric
  dimensions          = { Cluster = var.name }
  statistic           = try(each.value.statistic, can(each.value.min) ? "Minimum" : "Maximum")
  comparison_operator = can(each.value.min) ? "LessThanThreshold" : "GreaterThanThreshold"
  threshold           = try(each.value.min, each.value.max)
  period              = 60
  evaluation_periods  = each.value.minutes
  treat_missing_data  = try(each.value.missing, "notBreaching")
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags
}

resource "aws_cloudwatch_metric_alarm" "node_down" {
  alarm_name          = "${var.name}-node-down"
  alarm_description   = "A node has been unready for 10 minutes. See its tasks and server streams in ${local.log_group}."
  namespace           = "AWS/NetworkELB"
  metric_name         = "HealthyHostCount"
  dimensions          = { LoadBalancer = aws_lb.this.arn_suffix, TargetGroup = aws_lb_target_group.this.arn_suffix }
  statistic           = "Maximum"
  comparison_operator = "LessThanThreshold"
  threshold           = var.node_count
  period              = 60
  evaluation_periods  = 10
  treat_missing_data  = "breaching"
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags
}

resource "aws_cloudwatch_metric_alarm" "cpu" {
  for_each            = local.nodes
  alarm_name          = "${var.name}-${each.key}-cpu-high"
  alarm_description   = "The node uses over 85% of its CPUs. See docs/guides/sizing.md."
  namespace           = "AWS/EC2"
  metric_name         = "CPUUtilization"
  dimensions          = { AutoScalingGroupName = aws_autoscaling_group.node[each.key].name }
  statistic           = "Average"
  comparison_operator = "GreaterThanThreshold"
  threshold           = 85
  period              = 300
  evaluation_periods  = 3
  alarm_actions       = var.alarm_actions
  ok_actions          = var.alarm_actions
  tags                = local.tags
}
