using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>init</c>: writes the commented configuration, for installations without a checkout.</summary>
internal static class InitCommand
{
    public static Command Create(CommandContext context) => new Command(
        "init", $"Writes a commented {CommandContext.DefaultFile} into this folder. It names the three replicas of "
            + "the quick start and explains every setting of a load. An existing file is left unchanged.")
        .WithFlags(context.Configuration, context.Output)
        .WithExamples(
            new("Client init", $"write {CommandContext.DefaultFile}"),
            new("Client init -config staging.toml", "use another name"))
        .Does((parsed, _) =>
        {
            string name = parsed.GetValue(context.Configuration) ?? CommandContext.DefaultFile;
            string path = Path.Combine(context.Terminal.Folder, name);
            if (Directory.Exists(path))
                throw ChorusException.Usage($"{name} is a folder", "Name a file with -config");
            bool isNew = !File.Exists(path);
            if (isNew)
                Write(path);
            context.AnswerFor(parsed).Tell(
                isNew ? $"wrote {name}" : $"{name} already exists and was left unchanged",
                () => new JsonObject { ["file"] = name, ["created"] = isNew });
            return Task.FromResult(ExitCodes.Ok);
        });

    private static void Write(string path)
    {
        using var template = new StreamReader(
            typeof(InitCommand).Assembly.GetManifestResourceStream(CommandContext.DefaultFile)!);
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        using var file = new WholeFile(path);
        file.Writer.Write(template.ReadToEnd());
        file.Complete();
    }
}
