locals {
  backup_url     = "s3://${aws_s3_bucket.backups.bucket}/backups?region=${local.region}"
  encryption_key = "awskms://${aws_kms_key.this.arn}"
  data_dir       = "/var/lib/holdfast/data"
  otlp_address   = "127.0.0.1:4318"

  reserved_settings = [
    "admin.health_listen", "admin.listen", "advertise", "audit.dir", "auth.admin_token", "auth.admin_token_file",
    "auth.enabled", "backup.url", "bootstrap", "bootstrap_expect", "client.listen", "client_port", "dir",
    "encryption", "gateway", "insecure", "join", "listen", "name", "peer.advertise", "peer.listen", "rejoin",
    "shutdown_wait", "standby", "tls", "zone",
  ]

  node_configs = { for name, interface in aws_network_interface.node : name => yamlencode(merge(var.settings, {
    name             = name
    dir              = local.data_dir
    zone             = aws_ebs_volume.data[name].availability_zone
    listen           = interface.private_ip
    join             = [for peer in aws_network_interface.node : "${peer.private_ip}:${local.ports.peer}"]
    bootstrap_expect = var.node_count
    rejoin           = true
    tls              = { dir = "/etc/holdfast/tls" }
    encryption       = { key = local.encryption_key }
    admin            = merge({ health_listen = "${interface.private_ip}:${local.ports.health}" }, try(var.settings.admin, {}))
    audit            = merge({ plaintext = true }, try(var.settings.audit, {})) # for the CloudWatch agent
    auth             = merge({ admin_token_file = "/etc/holdfast/admin.token" }, try(var.settings.auth, {}))
    autopilot        = merge({ min_voters = 3 }, try(var.settings.autopilot, {}))
    backup           = merge({ url = local.backup_url }, try(var.settings.backup, {}))
    log              = merge({ format = "json" }, try(var.settings.log, {}))
    tracing          = merge(var.xray ? { endpoint = "http://${local.otlp_address}" } : {}, try(var.settings.tracing, {}))
  })) }

  # The agent follows only the newest file that matches a pattern, so each audit category has its own.
  log_files = merge(
    { for log in ["server", "tasks"] : log => "/var/log/holdfast/${log}.log" },
    { for category in ["admin", "denials", "locks"] : "audit-${category}" => "${local.data_dir}/audit/${category}-*.jsonl" },
  )

  agent_configs = { for name in keys(local.nodes) : name => jsonencode(merge(
    {
      logs = { logs_collected = { files = { collect_list = [for stream, path in local.log_files : {
        file_path       = path
        log_group_name  = aws_cloudwatch_log_group.this.name
        log_stream_name = "${name}/${stream}"
      }] } } }
    },
    var.xray ? { traces = { traces_collected = { otlp = { http_endpoint = local.otlp_address } } } } : {},
  )) }

  node_variables = { for name, interface in aws_network_interface.node : name => {
    AWS_REGION               = local.region
    AWS_DEFAULT_REGION       = local.region
    CLUSTER                  = var.name
    NODE                     = name
    ADDRESS                  = interface.private_ip
    CERTIFICATE_HOSTS        = join(",", [interface.private_ip, "${name}.${local.dns_name}", local.dns_name, aws_lb.this.dns_name])
    VOLUME_ID                = aws_ebs_volume.data[name].id
    PACKAGE_URL              = var.package_url
    PACKAGE_SHA256           = var.package_sha256
    CA_SECRET                = aws_secretsmanager_secret.this["ca"].arn
    ADMIN_TOKEN_SECRET       = aws_secretsmanager_secret.this["admin-token"].arn
    BACKUP_BUCKET            = aws_s3_bucket.backups.bucket
    BACKUP_URL               = local.backup_url
    HOLDFAST_ENCRYPTION_KEY  = local.encryption_key
    HOLDFAST_ENDPOINTS       = "https://${interface.private_ip}:${local.ports.client}"
    HOLDFAST_CACERT          = "/etc/holdfast/tls/ca.crt"
    HOLDFAST_AUTH_TOKEN_FILE = "/etc/holdfast/admin.token"
  } }

  user_data = { for name in keys(local.nodes) : name => templatefile("${path.module}/node/user-data.sh.tftpl", {
    files = merge(
      { for script in fileset("${path.module}/node", "*.sh") : "/opt/holdfast/${script}" => file("${path.module}/node/${script}") },
      { for unit in fileset("${path.module}/node/systemd", "**") : "/etc/systemd/system/${unit}" => file("${path.module}/node/systemd/${unit}") },
      {
        "/etc/logrotate.d/holdfast"   = file("${path.module}/node/logrotate.conf")
        "/opt/holdfast/agent.json"    = local.agent_configs[name]
        "/opt/holdfast/holdfast.yaml" = local.node_configs[name]
        "/opt/holdfast/env"           = join("\n", [for key, value in local.node_variables[name] : "export ${key}='${value}'"])
      },
    )
  }) }
}
