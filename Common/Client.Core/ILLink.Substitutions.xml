<linker>
  <!-- Chorus.Client.Core.targets sets this switch. Without it, trimming makes the property false. -->
  <assembly fullname="Chorus.Client.Core" feature="Chorus.Json.UsesReflection" featurevalue="true">
    <type fullname="Chorus.Common.Client.JsonStateSerializer">
      <method signature="System.Boolean get_CanReflect()" body="stub" value="true" />
    </type>
  </assembly>
</linker>
