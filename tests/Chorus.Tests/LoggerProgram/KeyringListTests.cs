using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Logger;
using Chorus.Tests.Keys;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.LoggerProgram;

/// <summary>How a Logger reads <c>-keyring</c> and <c>-as</c>.</summary>
public sealed class KeyringListTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData("a,b", null, null, "")]
    [InlineData("a,b", "x", null, "x/a")]
    [InlineData("a,b", "x", "log", "x/log")]
    [InlineData("a", "x,y", null, "x,y/a")]
    [InlineData("a,b", "x,y", null, "x/a y/b")]
    [InlineData("a,b", "x,y", "log", "x/log y/log")]
    [InlineData("a,b", "x, y", "c,d", "x/c y/d")]
    public void Each_keyring_gets_its_key(string ids, string? keyring, string? name, string expected)
    {
        KeyringChoice[] choices = KeyringChoice.Parse(keyring, name, ids.Split(','));

        Assert.Equal(expected, string.Join(' ', choices.Select(choice => $"{choice.Folder}/{choice.KeyName}")));
    }

    [Theory]
    [InlineData("x,", null, "-keyring: 'x,' has an empty item")]
    [InlineData("x,y,z", null, "-keyring has 3 values, -id has 2")]
    [InlineData("x,y", ",d", "-as: ',d' has an empty item")]
    [InlineData("x,y", "c,d,e", "-as has 3 values, -id has 2")]
    public void A_list_that_does_not_fit_is_refused(string keyring, string? name, string expected) => Assert.Contains(
        expected, Assert.Throws<ChorusException>(() => KeyringChoice.Parse(keyring, name, ["a", "b"])).Message);

    [Fact]
    public void A_key_in_the_keyring_of_another_recording_points_to_the_order_of_the_list()
    {
        using var folder = new TemporaryDirectory();
        var shop = new KeyFolder(Path.Combine(folder.Path, "shop"));
        var payroll = new KeyFolder(Path.Combine(folder.Path, "payroll"));
        shop.Make("a");
        payroll.Make("b");

        KeyringException error = Assert.Throws<KeyringException>(
            () => new LoggerKeyrings(Options($"{payroll.Path},{shop.Path}", "a", "b"), NullLoggerFactory.Instance));

        Assert.Contains($"there is one in {shop.Path}", error.Message);
    }

    [Fact]
    public void A_recording_refuses_the_keyring_of_another_cluster_but_not_a_new_server_key()
    {
        var shop = new KeyFolder(Path.Combine(_folder.Path, "shop"));
        var payroll = new KeyFolder(Path.Combine(_folder.Path, "payroll"));
        shop.Make("log");
        payroll.Make("log");
        RecordedServerKeys.Store(new PosixStorage(_folder.Path), shop.Open("log"));
        void Start(KeyFolder first, KeyFolder second)
        {
            LoggerCluster[] clusters =
                [RunningLogger.Cluster("a", _folder.Path, null), RunningLogger.Cluster("b", "b", null)];
            var options = new LoggerOptions
            {
                Host = new LoggerHostOptions { Clusters = clusters },
                Keyrings = [new(first.Path, "log"), new(second.Path, "log")],
            };
            new LoggerKeyrings(options, NullLoggerFactory.Instance).Dispose();
        }

        Start(shop, payroll);
        KeyringException error = Assert.Throws<KeyringException>(() => Start(payroll, shop));

        Assert.StartsWith($"a was recorded with the keyring {shop.Path}", error.Message);
        shop.Make(Keyring.ServerName);
        Start(shop, payroll);
    }

    [Fact]
    public void A_folder_with_a_comma_in_its_name_is_one_keyring()
    {
        string folder = Directory.CreateDirectory(Path.Combine(_folder.Path, "x,y")).FullName;

        Assert.Equal(new KeyringChoice(folder, "a"), Assert.Single(KeyringChoice.Parse(folder, null, ["a", "b"])));
    }

    [Fact]
    public void Several_keyrings_cannot_share_an_HTTP_address()
    {
        (Options("x", "a", "b") with { Http = FreePorts.Endpoints(1) }).Validate();
        LoggerOptions options = Options("x,y", "a", "b") with { Http = FreePorts.Endpoints(1) };

        Assert.Contains("its own address", Assert.Throws<ChorusException>(options.Validate).Cure);
    }

    [Fact]
    public void Merged_keyrings_get_a_warning_and_a_rotation_does_not()
    {
        var keys = new KeyFolder(Path.Combine(_folder.Path, "keys"));
        keys.Make("server.old");
        Assert.Empty(LoggerKeyrings.MergedFolders(Options(keys.Path, "a", "b")));

        keys.Make("server-payroll");

        Assert.Single(LoggerKeyrings.MergedFolders(Options(keys.Path, "a", "b")));
        Assert.Single(LoggerKeyrings.MergedFolders(Options($"{keys.Path},{keys.Path}/", "a", "b")));
        Assert.Empty(LoggerKeyrings.MergedFolders(Options($"{keys.Path},other", "a", "b")));
        Assert.Empty(LoggerKeyrings.MergedFolders(Options(keys.Path, "a")));
    }

    private static LoggerOptions Options(string keyring, params string[] ids) => new()
    {
        Host = new LoggerHostOptions { Clusters = [.. ids.Select(id => RunningLogger.Cluster(id, id, null))] },
        Keyrings = KeyringChoice.Parse(keyring, null, ids),
    };
}
