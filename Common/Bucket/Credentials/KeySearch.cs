using System.Globalization;
using Chorus.Common.Hosting;

namespace Chorus.Bucket;

/// <summary>A source of keys, and its name for errors.</summary>
/// <param name="Source">The source.</param>
/// <param name="Name">Follows "from".</param>
/// <param name="IsOfProfile">Whether a change of the files may change it.</param>
internal sealed record FoundSource(KeySource Source, string Name, bool IsOfProfile = false);

/// <summary>Chooses the source of the key, in the order of the <c>aws</c> command. It sends no request.</summary>
internal sealed class KeySearch(AwsSettings settings)
{
    private const string TokenFileVariable = "AWS_WEB_IDENTITY_TOKEN_FILE";
    private const string TokenFileKey = "web_identity_token_file";

    /// <summary>The first source that a setting names.</summary>
    /// <exception cref="ChorusException">There is none, or its settings are wrong.</exception>
    public FoundSource Find()
    {
        // Even beside a key in the variables, a misspelt profile would lose the region and the server.
        settings.CheckProfileExists();
        if (OfVariables() is { } key)
            return new FoundSource(key, "the variables");
        settings.CheckProfileLines();
        string profile = settings.Profile;
        if (AssumesRole(profile))
            return new FoundSource(RoleOf(profile, []), NameOf(profile), IsOfProfile: true);
        if (settings.Variable(TokenFileVariable) is not null)
            return new FoundSource(WebIdentityOf(profile, settings.Variable)!, TokenFileVariable);
        if ((WebIdentityOf(profile, settings.Variable) ?? KeyOf(profile)) is { } source)
            return new FoundSource(source, NameOf(profile), IsOfProfile: true);
        if (HasContainerRole())
            return new FoundSource(new ContainerRole(), "the role of the container");
        if (AwsLibrary.AllowsMetadata(settings))
            return new FoundSource(new InstanceRole(), "the role of the instance");
        throw settings.ErrorIn("") ?? ChorusException.Usage(
            $"there is no key for the bucket, neither in the environment nor under {NameOf(profile)}",
            "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or name a file with AWS_SHARED_CREDENTIALS_FILE. For the "
                + $"role of an EC2 instance, set {AwsLibrary.MetadataDisabled}=false");
    }

    private string NameOf(string profile) => $"[{profile}] in {settings.Files}";

    private bool HasContainerRole() => settings.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") is not null
        || settings.Variable("AWS_CONTAINER_CREDENTIALS_FULL_URI") is not null;

    private bool AssumesRole(string profile) =>
        settings.Of(profile, "role_arn") is not null && settings.Of(profile, TokenFileKey) is null;

    private FixedKey? OfVariables() =>
        FixedKeyOf(name => settings.Variable(name.ToUpperInvariant()), "the environment");

    // All parts of a key come from one place: a session token is of no use with another key.
    private static FixedKey? FixedKeyOf(Func<string, string?> setting, string place)
    {
        if (setting("aws_access_key_id") is not { } id)
            return null;
        string secret = setting("aws_secret_access_key") ?? throw ChorusException.Usage(
            $"{place} has an incomplete key", "Put its secret access key beside its id, or remove the id");
        string? token = setting("aws_session_token") ?? setting("aws_security_token");
        KeySource.RequirePrintable(id, token);
        return new FixedKey(id, secret, token);
    }

    private KeySource? KeyOf(string profile)
    {
        FlagChecks.Require(
            settings.Of(profile, "sso_account_id") is null || HasKey(profile)
                || settings.Of(profile, AwsSettings.ProcessKey) is not null,
            $"{NameOf(profile)} uses single sign-on, which is not supported",
            "Set the variables that aws configure export-credentials --format env prints");
        if (FixedKeyOf(key => settings.OfCredentialsFile(profile, key), NameOf(profile)) is { } saved)
            return saved;
        if (settings.Of(profile, AwsSettings.ProcessKey) is { } command)
            return new KeyProgram(command);
        return FixedKeyOf(key => settings.OfConfigFile(profile, key), NameOf(profile));
    }

    private bool HasKey(string profile) => settings.Of(profile, "aws_access_key_id") is not null;

    private WebIdentityRole? WebIdentityOf(string profile, Func<string, string?> variable)
    {
        if ((variable(TokenFileVariable) ?? settings.Of(profile, TokenFileKey)) is not { } file)
            return null;
        return new WebIdentityRole(file)
        {
            Arn = variable("AWS_ROLE_ARN") ?? settings.Of(profile, "role_arn") ?? throw ChorusException.Usage(
                $"the web identity in {file} has no role", "Set AWS_ROLE_ARN, or role_arn in the profile"),
            SessionName = variable("AWS_ROLE_SESSION_NAME") ?? settings.Of(profile, "role_session_name"),
            Region = settings.Region,
            Endpoint = settings.EndpointOf("sts")?.Url,
        };
    }

    private AssumedRole RoleOf(string profile, HashSet<string> visited)
    {
        FlagChecks.Require(
            visited.Add(profile), $"the source_profile settings from {NameOf(profile)} form a circle",
            "Let the last one name a profile with a key");
        KeySource source = (settings.Of(profile, "source_profile"), settings.Of(profile, "credential_source")) switch
        {
            ({ } other, null) => SourceProfile(other, visited),
            (null, { } kind) => CredentialSource(profile, kind),
            _ => throw ChorusException.Usage(
                $"{NameOf(profile)} has role_arn, but not exactly one source of its key",
                $"Give it source_profile, credential_source or {TokenFileKey}"),
        };
        // The aws command ignores a duration that is not a number, too.
        bool hasDuration = int.TryParse(
            settings.Of(profile, "duration_seconds"), CultureInfo.InvariantCulture, out int durationSeconds);
        return new AssumedRole(source, settings.Of(profile, "external_id"), hasDuration ? durationSeconds : null)
        {
            Arn = settings.Of(profile, "role_arn")!,
            SessionName = settings.Of(profile, "role_session_name"),
            Region = settings.Region,
            Endpoint = settings.EndpointOf("sts")?.Url,
        };
    }

    // Here a key comes before a role, so that a profile can be its own source.
    private KeySource SourceProfile(string profile, HashSet<string> visited)
    {
        if (AssumesRole(profile) && !HasKey(profile))
            return RoleOf(profile, visited);
        return WebIdentityOf(profile, _ => null) ?? KeyOf(profile) ?? throw ChorusException.Usage(
            $"source_profile names {NameOf(profile)}, which does not exist or has no key",
            "Correct the name, or give it aws_access_key_id and aws_secret_access_key");
    }

    private KeySource CredentialSource(string profile, string kind) => kind.ToUpperInvariant() switch
    {
        "ENVIRONMENT" when OfVariables() is { } key => key,
        "ECSCONTAINER" when HasContainerRole() => new ContainerRole(),
        "EC2INSTANCEMETADATA" => new InstanceRole(),
        _ => throw ChorusException.Usage(
            $"the credential_source of {NameOf(profile)} is unknown, or its variables are not set",
            "Write Environment, EcsContainer or Ec2InstanceMetadata"),
    };
}
