<!-- Written by pcs 0.11.5 with Pacemaker 2.1.5. Each line followed "pcs -f FILE", with the option force where an agent was missing:
  stonith create fence-n1 fence_ipmilan pcmk_host_list=n1
  stonith create fence-n2 fence_ipmilan pcmk_host_list=n2
  resource create vm-web ocf:pacemaker:Dummy
  resource create db-main ocf:pacemaker:Dummy
  constraint location fence-n1 avoids n1
  constraint location fence-n2 avoids n2
  constraint location regexp%^vm- prefers n1=100
  constraint location regexp%.* prefers n2=10
  constraint location regexp%^db- avoids n2
  constraint location regexp%^vm- rule score=-INFINITY not_defined pingd or pingd lt 1
  constraint location fence-n1 rule score=50 defined pingd
  constraint location add only-n1 regexp%^db- n1 0 resource-discovery=exclusive
  constraint colocation add vm-web with db-main
  constraint order set db-main vm-web
  stonith level add 1 regexp%n.* fence-n1
  stonith level add 2 regexp%n.* fence-n2
-->
<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" epoch="17" num_updates="0" admin_epoch="0">
  <configuration>
    <crm_config/>
    <nodes/>
    <resources>
      <primitive id="fence-n1" class="stonith" type="fence_ipmilan">
        <instance_attributes id="fence-n1-instance_attributes">
          <nvpair id="fence-n1-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="n1"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence-n1-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="fence-n2" class="stonith" type="fence_ipmilan">
        <instance_attributes id="fence-n2-instance_attributes">
          <nvpair id="fence-n2-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="n2"/>
        </instance_attributes>
        <operations>
          <op name="monitor" interval="60s" id="fence-n2-monitor-interval-60s"/>
        </operations>
      </primitive>
      <primitive id="vm-web" class="ocf" type="Dummy" provider="pacemaker">
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="vm-web-monitor-interval-10s"/>
        </operations>
      </primitive>
      <primitive id="db-main" class="ocf" type="Dummy" provider="pacemaker">
        <operations>
          <op name="monitor" interval="10s" timeout="20s" id="db-main-monitor-interval-10s"/>
        </operations>
      </primitive>
    </resources>
    <constraints>
      <rsc_location id="location-fence-n1-n1--INFINITY" rsc="fence-n1" node="n1" score="-INFINITY"/>
      <rsc_location id="location-fence-n2-n2--INFINITY" rsc="fence-n2" node="n2" score="-INFINITY"/>
      <rsc_location id="location-vm--n1-100" rsc-pattern="^vm-" node="n1" score="100"/>
      <rsc_location id="location-.-n2-10" rsc-pattern=".*" node="n2" score="10"/>
      <rsc_location id="location-db--n2--INFINITY" rsc-pattern="^db-" node="n2" score="-INFINITY"/>
      <rsc_location id="location-vm-" rsc-pattern="^vm-">
        <rule id="location-vm--rule" boolean-op="or" score="-INFINITY">
          <expression id="location-vm--rule-expr" operation="not_defined" attribute="pingd"/>
          <expression id="location-vm--rule-expr-1" operation="lt" attribute="pingd" value="1"/>
        </rule>
      </rsc_location>
      <rsc_location id="location-fence-n1" rsc="fence-n1">
        <rule id="location-fence-n1-rule" score="50">
          <expression id="location-fence-n1-rule-expr" operation="defined" attribute="pingd"/>
        </rule>
      </rsc_location>
      <rsc_location id="only-n1" rsc-pattern="^db-" node="n1" score="0" resource-discovery="exclusive"/>
      <rsc_colocation rsc="vm-web" with-rsc="db-main" score="INFINITY" id="colocation-vm-web-db-main-INFINITY"/>
      <rsc_order id="order_set_dnvb">
        <resource_set id="order_set_dnvb_set">
          <resource_ref id="db-main"/>
          <resource_ref id="vm-web"/>
        </resource_set>
      </rsc_order>
    </constraints>
    <fencing-topology>
      <fencing-level index="1" devices="fence-n1" target-pattern="n.*" id="fl-n.-1"/>
      <fencing-level index="2" devices="fence-n2" target-pattern="n.*" id="fl-n.-2"/>
    </fencing-topology>
  </configuration>
  <status/>
</cib>
