<?xml version="1.0"?>
<!DOCTYPE import-control PUBLIC "-//Checkstyle//DTD ImportControl Configuration 1.4//EN"
  "https://checkstyle.org/dtds/import_control_1_4.dtd">
<!-- The layers of DESIGN.md: api, cache, session, transport, common. Each may import only those that follow it. -->
<import-control pkg="dev.holdfast" strategyOnMismatch="allowed">
  <subpackage name="internal">
    <subpackage name="cache">
      <disallow pkg="dev.holdfast.internal.api"/>
    </subpackage>
    <subpackage name="session">
      <disallow pkg="dev.holdfast.internal.api"/>
      <disallow pkg="dev.holdfast.internal.cache"/>
    </subpackage>
    <subpackage name="transport">
      <disallow pkg="dev.holdfast.internal.api"/>
      <disallow pkg="dev.holdfast.internal.cache"/>
      <disallow pkg="dev.holdfast.internal.session"/>
    </subpackage>
    <subpackage name="common">
      <disallow pkg="dev.holdfast.internal.api"/>
      <disallow pkg="dev.holdfast.internal.cache"/>
      <disallow pkg="dev.holdfast.internal.session"/>
      <disallow pkg="dev.holdfast.internal.transport"/>
    </subpackage>
  </subpackage>
</import-control>
