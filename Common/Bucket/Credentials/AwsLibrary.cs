using Amazon;
using Amazon.Runtime.CredentialManagement;

namespace Chorus.Bucket;

/// <summary>Sets what the AWS library keeps for the whole process.</summary>
internal static class AwsLibrary
{
    /// <summary>Instance metadata is asked only if this is false, or if a profile names it as its source.</summary>
    public const string MetadataDisabled = "AWS_EC2_METADATA_DISABLED";

    // The library also reads these from variables, under the same names.
    private static readonly string[] ForwardedSettings =
    [
        "ca_bundle", "use_fips_endpoint", "use_dualstack_endpoint", "ec2_metadata_service_endpoint",
        "ec2_metadata_service_endpoint_mode",
    ];

    // It notes the paths of its files once. Programs that this one starts get the true ones.
    static AwsLibrary()
    {
        Dictionary<string, string?> paths = ((string[])[AwsSettings.ConfigVariable, AwsSettings.CredentialsVariable])
            .ToDictionary(name => name, Environment.GetEnvironmentVariable);
        foreach (string name in paths.Keys)
            Environment.SetEnvironmentVariable(name, Path.Combine(AppContext.BaseDirectory, "no-aws-files", name));
        _ = SharedCredentialsFile.DefaultConfigFilePath;
        foreach ((string name, string? path) in paths)
            Environment.SetEnvironmentVariable(name, path);
        AWSConfigs.DisableLegacyPersistenceStore = true;
    }

    /// <summary>Gives the library the settings in place of the files.</summary>
    public static void Use(AwsSettings settings)
    {
        foreach (string key in ForwardedSettings)
        {
            string name = $"AWS_{key.ToUpperInvariant()}";
            if (settings.Variable(name) is null && settings.Of(key) is { } value)
                Environment.SetEnvironmentVariable(name, value);
        }
        // Otherwise it would also ask there for a region and for defaults.
        bool isNamed = settings.AlongRoles("credential_source")
            .Contains("Ec2InstanceMetadata", StringComparer.OrdinalIgnoreCase);
        if (!AllowsMetadata(settings) && !isNamed)
            Environment.SetEnvironmentVariable(MetadataDisabled, "true");
        AWSConfigs.AWSRegion = settings.Region;
    }

    /// <summary>Whether the role of the machine is wanted.</summary>
    public static bool AllowsMetadata(AwsSettings settings) =>
        "false".Equals(settings.Variable(MetadataDisabled), StringComparison.OrdinalIgnoreCase);
}
