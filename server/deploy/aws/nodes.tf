# A node is a network interface and a data volume, which outlive its instances, and an Auto Scaling
# group of one. EC2 attaches each to at most one instance, so a node never runs twice.

resource "aws_network_interface" "node" {
  for_each        = local.nodes
  subnet_id       = each.value.id
  security_groups = [aws_security_group.node.id]
  tags            = merge(local.tags, { Name = "${var.name}-${each.key}" })

  lifecycle {
    ignore_changes = [subnet_id] # stays in the zone of the volume
  }
}

locals {
  default_volume = { size = 32, iops = 3000, throughput = 125 }
  volume         = merge(local.default_volume, var.volume)
}

resource "aws_ebs_volume" "data" {
  for_each          = local.nodes
  availability_zone = each.value.availability_zone
  type              = "gp3"
  size              = local.volume.size
  iops              = local.volume.iops
  throughput        = local.volume.throughput
  encrypted         = true
  kms_key_id        = aws_kms_key.this.arn
  final_snapshot    = !var.force_destroy # which deletes the key of the snapshot
  tags              = merge(local.tags, { Name = "${var.name}-${each.key}" })

  # Otherwise reordering subnet_ids, or a plan that cannot read the subnets yet, would replace all volumes.
  lifecycle {
    ignore_changes = [availability_zone]
  }
}

locals {
  architecture = endswith(var.package_url, "_arm64.rpm") ? "arm64" : "x86_64"
  package      = regex("^s3://(?P<bucket>[^/]+)/(?P<key>.+)$", var.package_url)
}

# Reading the metadata makes the plan fail if the package does not exist.
data "aws_s3_object" "package" {
  bucket = local.package.bucket
  key    = local.package.key
}

data "aws_ec2_instance_type" "selected" {
  instance_type = var.instance_type

  lifecycle {
    postcondition {
      condition     = contains(self.supported_architectures, local.architecture)
      error_message = "instance_type must have the architecture of package_url, which is ${local.architecture}."
    }
    postcondition {
      condition     = self.hypervisor != "xen" && self.memory_size >= 2048
      error_message = "instance_type must be a Nitro type with at least 2 GiB of memory."
    }
  }
}

data "aws_ssm_parameter" "ami" {
  count = var.ami_id == null ? 1 : 0
  name  = "/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-default-${local.architecture}"
}

resource "aws_launch_template" "node" {
  for_each               = local.nodes
  name                   = "${var.name}-${each.key}"
  image_id               = var.ami_id == null ? nonsensitive(data.aws_ssm_parameter.ami[0].value) : var.ami_id
  instance_type          = data.aws_ec2_instance_type.selected.instance_type
  user_data              = base64gzip(local.user_data[each.key])
  update_default_version = true
  tags                   = local.tags

  iam_instance_profile {
    arn = aws_iam_instance_profile.node.arn
  }

  network_interfaces {
    device_index          = 0
    network_interface_id  = aws_network_interface.node[each.key].id
    delete_on_termination = false
  }

  block_device_mappings {
    device_name = "/dev/xvda"

    ebs {
      volume_type           = "gp3"
      volume_size           = 16
      encrypted             = true
      kms_key_id            = aws_kms_key.this.arn
      delete_on_termination = true
    }
  }

  metadata_options {
    http_endpoint               = "enabled"
    http_tokens                 = "required"
    http_put_response_hop_limit = 1
  }

  tag_specifications {
    resource_type = "volume"
    tags          = local.tags
  }

  depends_on = [terraform_data.settings_check]
}

resource "aws_autoscaling_group" "node" {
  for_each                = local.nodes
  name                    = "${var.name}-${each.key}"
  min_size                = 0
  max_size                = 1
  desired_capacity        = 1
  health_check_type       = "EC2"
  service_linked_role_arn = aws_iam_service_linked_role.autoscaling.arn

  # A refresh knows only its own group, so it cannot wait for a spare voter. Use replace-nodes.sh.
  suspended_processes = ["InstanceRefresh"]

  # A group whose template names a network interface must have a zone instead of a subnet.
  availability_zones = [aws_ebs_volume.data[each.key].availability_zone]

  # The first launch can fail while the new roles propagate. The apply still waits for an instance.
  ignore_failed_scaling_activities = true

  launch_template {
    id      = aws_launch_template.node[each.key].id
    version = aws_launch_template.node[each.key].latest_version
  }

  dynamic "tag" {
    for_each = merge(local.tags, {
      Name               = "${var.name}-${each.key}"
      "holdfast:address" = aws_network_interface.node[each.key].private_ip
    })

    content {
      key                 = tag.key
      value               = tag.value
      propagate_at_launch = true
    }
  }

  depends_on = [
    aws_iam_role_policy.node,
    aws_s3_bucket_server_side_encryption_configuration.backups,
    aws_vpc_security_group_egress_rule.https,
  ]
}
